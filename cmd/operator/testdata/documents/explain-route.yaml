index: 42
lines:
  - nobody announces org/ns/app
reason: NAME_NOT_ANNOUNCED
works: false
