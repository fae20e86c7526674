#!/bin/sh
# A deterministic training that waits at some steps for the test to interrupt it. It saves on SIGTERM, and once by itself.
set -eu

checkpoint=$CHECKPOINT_DIR/last.txt
step=0
weights=
[ ! -e "$checkpoint" ] || read -r step weights <"$checkpoint"

# The log is encrypted on the machine, so the test reads a copy.
say() { echo "$1" | tee -a /tmp/said.txt; }
save() { echo "$step $weights" >"$checkpoint"; }

case $step in
0) waits_at=20 ;;
20) waits_at=35 ;;
*) waits_at=never ;;
esac

say "began after step $step"
trap 'save; exit 143' TERM
while [ "$step" -lt 40 ]; do
  step=$((step + 1))
  sum=$(printf '%s %s' "$weights" "$step" | sha256sum)
  weights=${sum%% *}
  if [ "$step" = 30 ]; then
    save
    dekuper-commit
  fi
  if [ "$step" = "$waits_at" ]; then
    say "waiting at step $step"
    sleep 7200 &
    wait
  fi
done

printf %s "$weights" >/output/weights.txt
