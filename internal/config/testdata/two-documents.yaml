database: {type: in_memory}
---
database: {type: in_memory}
# error: 2: a second document: accepted: one document in a file
