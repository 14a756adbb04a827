1: one
~: null
[a, b]: c
# error: 2: a key that is no word: accepted: words as keys
# error: 3: a key that is no word: accepted: words as keys
# warning: 1: 1: unknown key, ignored
