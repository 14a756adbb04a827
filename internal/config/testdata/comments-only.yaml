# The rest was cut off.
# error: 1: the file is empty, as after a failed copy or template: write {} if you want all defaults, with which a replica keeps no state and admits every node
