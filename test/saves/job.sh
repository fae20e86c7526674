#!/bin/sh
# Appends a row to /output in each step, and saves two files in place at every tenth. It ends when $SHARED/finish exists.
# A start reports in $SHARED/starts what it has found, and drops the rows after its save.
: "${SHARED:?}" "${DIR:?}"
rows=$DEKUPER_OUTPUT_DIR/rows step=0 weights=1
mkdir -p "$DIR" && cd "$DIR" || exit 1
touch "$rows"
if [ -e model ] || [ -e optimizer ]; then
  read -r step weights <model
  read -r other <optimizer
  [ "${step:-none}" = "$other" ] || { echo "mixed: $step and $other" >>"$SHARED/starts"; exit 1; }
fi
echo "loaded $step" >>"$SHARED/starts"
head -n "$step" "$rows" >"$rows.kept" && mv "$rows.kept" "$rows"
exec 3>>log_rank0.txt 4>>"$rows"

until [ -e "$SHARED/finish" ]; do
  step=$((step + 1))
  weights=$(((weights * 31 + step) % 1000003))
  echo "$step $weights" >&4
  echo "step $step" >&3
  echo "step $step"
  if [ $((step % 10)) = 0 ]; then
    echo "$step $weights" >model
    sleep 0.1
    if rm "$SHARED/die" 2>/dev/null; then kill -KILL $$; fi
    echo "$step" >optimizer
    if [ "${COMMITS:-}" = yes ]; then dekuper-commit; fi
    echo "$step" >>"$SHARED/saves"
  fi
  sleep 0.3
done
