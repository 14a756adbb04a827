changed: true
missed_by: []
notes: []
