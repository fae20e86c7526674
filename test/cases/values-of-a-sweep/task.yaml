template: batch
command: echo "$PYTHON $MODE $RUN $LR $FLAG"; printf '%s\n' "$PROMPT"
env:
  PYTHON: 3.10
  MODE: 0644
  RUN: 007
  LR: 1e-4
  FLAG: no
  PROMPT: "it's \"50%\" & $HOME $(id)  two  spaces"
resources: { cpu: 1, memory: 256Mi, storage: 256Mi, duration: 2m }
