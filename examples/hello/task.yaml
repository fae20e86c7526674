# yaml-language-server: $schema=../../packages/protocol/task.schema.json
name: hello
template: batch
command: |
  echo "hello from $(hostname)"
  echo 42 > /output/answer.txt
resources:
  cpu: 1
  memory: 64Mi
  storage: 64Mi
  duration: 1m
budget: 1
