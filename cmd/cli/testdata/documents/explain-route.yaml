findings: []
index: 42
lines:
  - nobody announces org/ns/app
outline: []
reason: NAME_NOT_ANNOUNCED
works: false
