topology:
  links:
    - domain: paris
      neighbors: [rome, oslo]
    - domain: rome 
      neighbors: [cairo]
