database:
  type: inmemory
