missed_by: []
notes: []
