notes: []
