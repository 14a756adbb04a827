base: &base {workers: 2}
reconciler:
  <<: *base
# error: 3: reconciler.<<: merged keys are not read: write them out
# warning: 1: base: unknown key, ignored
