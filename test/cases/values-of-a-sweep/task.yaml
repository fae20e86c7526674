template: batch
command: echo "learning rate: $RATE"; sh report.sh
inputs: [report.sh]
env:
  - RATE
  - HF_TOKEN
  - PYTHON: 3.10
  - MODE: 0644
  - RUN: 007
  - LR: 1e-4
  - FLAG: no
  - PROMPT: "it's \"50%\" & $HOME $(id)  two  spaces"
allow: [env-not-expanded]
output: { maxSize: 2Mi }
resources: { cpu: 1, memory: 256Mi, storage: 256Mi, duration: 2m }
