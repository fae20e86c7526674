template: batch
command: |
  mkdir -p saves
  echo "start $(ls saves | wc -l)"
  echo saved > saves/$(ls saves | wc -l).txt
  [ -e saves/2.txt ] || exit 3
retries: 2
resources: { cpu: 1, memory: 64Mi, storage: 64Mi, duration: 2m }
