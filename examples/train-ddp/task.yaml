# yaml-language-server: $schema=../../packages/protocol/task.schema.json
name: train-ddp
template: pytorch
workers: 4
command: torchrun train.py
env:
  OMP_NUM_THREADS: 1
resources: # of each worker
  # gpu: 8
  cpu: 1
  memory: 1Gi
  storage: 1Gi
  duration: 10m
inputs:
  - from: train.py
budget: 10
