southbound: []
# error: 1: southbound: an empty list: accepted: at least one listener; without the key there is one on 0.0.0.0:50052
