changed: true
notes: []
