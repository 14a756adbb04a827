# The chart's own defaults.
