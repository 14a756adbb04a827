warnings: []
