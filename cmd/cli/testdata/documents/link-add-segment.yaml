warnings:
  - nobody knows newcomer
  - nobody knows new one
