template: batch
command: |
  for step in 1 2 3; do echo "step $step/6 loss 1.5"; done
  for step in 4 5 6; do echo "step $step/6 loss nan"; done
  echo weights > model.txt
resources: { cpu: 1, memory: 64Mi, storage: 64Mi, duration: 1m }
