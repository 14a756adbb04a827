- northbound
# error: 1: a list: accepted: a map
