#!/bin/sh
# Imitates how a library saves and loads. Every file carries the number of its save.
# The first start trains and saves until a fault ends it. The second one loads, and reports what it has found.
#
# KIND       the library
# DIR        where it saves
# SHARED     a folder that all workers share with the test, for barriers, cues and verdicts
# CADENCE    `often`: four saves; `once`: one. The last is the fault's target.
# POINT      where the last worker pauses in that save: 1 is inside its first large file, or after its first small one
# FAULT      `kill`: it dies there; `none`: the save finishes, and the script ends
# STEPS      `yes`: the log names the steps
# SIDE       `log`: SIDE_NAME stays open beside the saves; `status`: each step rewrites it; `rows`: each step adds a file to /output
# SUFFIX, PREFIX   disguise the names of files and of numbered folders
: "${KIND:?}" "${DIR:?}" "${SHARED:?}" "${NODE_RANK:=0}" "${NNODES:=1}" "${TICK:=0.25}" "${GAP:=0.3}"
rank=$NODE_RANK step=0 save=0 points=0 is_target=
mkdir -p "$DIR" && cd "$DIR" || exit 1

is_first() { [ "$rank" = 0 ]; }
cue() { : >"$SHARED/$1"; }
barrier() {
  [ "$NNODES" = 1 ] && return
  cue "barrier-$save-$1-$rank"
  until [ -e "$SHARED/barrier-$save-$1-$((1 - rank))" ]; do sleep 0.1; done
}

point() {
  points=$((points + 1))
  [ -n "$is_target" ] && [ "$points" = "${POINT:-}" ] && [ "$rank" = $((NNODES - 1)) ] || return 0
  cue paused
  if [ "${FAULT:-}" = kill ]; then kill -KILL $$; else sleep 600; fi
  exit 1
}

# Files begin and end like the ZIP archives of torch.save. The second worker has a slower disk.
large() {
  {
    printf 'PK\003\004 %s %s\n%600s\n' "$save" "$step" ''
    sleep "$GAP"
    is_first || sleep "$GAP"
    point
    printf 'PK\005\006\n'
  } >"$1$SUFFIX"
  point
}
small() { printf 'PK\003\004 %s %s\n\nPK\005\006\n' "$save" "$step" >"$1$SUFFIX"; point; }
pointer() { echo "$2" >"$1$SUFFIX"; }
rename() { mv "$1$SUFFIX" "$2$SUFFIX"; point; }
gather() { sleep "$GAP"; }

case $KIND in
trainer | squad) series=checkpoint- ;;
deepspeed) series=global_step ;;
megatron) series=iter_ ;;
orbax) series= ;;
*) series=step- ;;
esac
series=${PREFIX:-$series}

save_dcp() {
  mkdir -p "$1"
  large "$1/__${rank}_0.distcp"
  barrier shards
  if is_first; then small "$1/.metadata.tmp" && rename "$1/.metadata.tmp" "$1/.metadata"; fi
  rm -rf "$expired"
}

write_save() {
  folder=$series${save}00 expired=./$series$((save - 2))00
  case $KIND in
  torch) large last.pt ;;
  lightning)
    large "tmp$save"; rename "tmp$save" "epoch=0-step=${save}00.ckpt"; rm -f "epoch=0-step=$((save - 1))00.ckpt$SUFFIX"
    gather; large "tmp$save"; rename "tmp$save" last.ckpt ;;
  accelerate) large model.safetensors; gather; large optimizer.bin; small scheduler.bin; small random_states_0.pkl ;;
  trainer | squad)
    mkdir -p "$folder"; small "$folder/config.json"; large "$folder/model.safetensors"; small "$folder/training_args.bin"
    gather; large "$folder/optimizer.pt"; small "$folder/scheduler.pt"
    if [ "$KIND" = trainer ]; then small "$folder/rng_state.pth"; small "$folder/trainer_state.json"; fi
    rm -rf "$expired" ;;
  deepspeed)
    mkdir -p "$folder"
    if is_first; then large "$folder/mp_rank_00_model_states.pt"; fi
    barrier model; large "$folder/zero_pp_rank_${rank}_mp_rank_00_optim_states.pt"
    if is_first; then pointer zero_to_fp32.py script; pointer latest "$folder"; fi ;;
  megatron)
    own=$folder/mp_rank_0$rank
    mkdir -p "$own"; large "$own/distrib_optim.pt"; gather; large "$own/model_optim_rng.pt"; barrier shards
    if is_first; then pointer latest_checkpointed_iteration.txt "$folder"; fi ;;
  dcp | dcp-async) save_dcp "$folder" ;;
  dcp-fixed) save_dcp last ;;
  orbax)
    staged=$folder.orbax-checkpoint-tmp$SUFFIX
    mkdir -p "$staged/d"; small "$staged/_CHECKPOINT_METADATA"; large "$staged/d/a"; gather; large "$staged/d/b"
    mv "$staged" "$folder"; point; rm -rf "$expired" ;;
  esac
  barrier end
  echo "$points" >"$SHARED/saved-$save-$rank"
}

start_save() {
  wait
  save=$((save + 1)) points=0
  barrier start
  case $KIND in dcp-async | orbax) write_save & ;; *) write_save ;; esac
}

train_step() {
  step=$((step + 1))
  sleep "$TICK"
  if [ "${STEPS:-}" = yes ]; then echo "step $step"; fi
  case ${SIDE:-} in
  log) echo "step $step" >&3 ;;
  status) echo "$step" >"$SIDE_NAME" ;;
  rows) echo "$step" >"$DEKUPER_OUTPUT_DIR/row-$step" ;;
  esac
}
train() { for _ in 1 2 3 4 5 6 7 8; do train_step; done; }
train_until() { until [ -e "$SHARED/$1" ]; do train_step; done; }

# Like a real loader, it fails on a broken save, and notices no mix.
report() {
  echo "$*" >"$SHARED/report-$rank"
  mv "$SHARED/report-$rank" "$SHARED/verdict-$rank"
  [ "$1" != broken ] || exit 1
  exit 0
}
exists() { [ -e "$1$SUFFIX" ]; }

load() {
  for name; do
    end=
    if exists "$name"; then { read -r _ number position; read -r _; read -r end; } <"$name$SUFFIX"; fi
    [ -n "$end" ] || report broken
    [ "$save" != 0 ] || save=$number step=$position
    [ "$save" = "$number" ] || report mixed
  done
}
load_shards() { load "${1}0$2"; [ "$NNODES" = 1 ] || load "${1}1$2"; }
load_dcp() { load_shards "$1/__" _0.distcp; load "$1/.metadata"; }

# As the libraries do, it trusts the pointer or the newest folder.
load_save() {
  folder=
  for one in "$series"[1-9]00; do if [ -d "$one" ]; then folder=$one; fi; done
  case $KIND in
  torch) exists last.pt && load last.pt ;;
  lightning) exists last.ckpt && load last.ckpt ;;
  accelerate) exists random_states_0.pkl && load model.safetensors optimizer.bin scheduler.bin ;;
  trainer) [ -n "$folder" ] && load "$folder/model.safetensors" "$folder/optimizer.pt" "$folder/trainer_state.json" ;;
  squad) [ -n "$folder" ] && load "$folder/model.safetensors" "$folder/optimizer.pt" ;;
  deepspeed)
    exists latest || return
    read -r folder <"latest$SUFFIX"
    load "$folder/mp_rank_00_model_states.pt"; load_shards "$folder/zero_pp_rank_" _mp_rank_00_optim_states.pt ;;
  megatron)
    exists latest_checkpointed_iteration.txt || return
    read -r folder <"latest_checkpointed_iteration.txt$SUFFIX"
    load_shards "$folder/mp_rank_0" /model_optim_rng.pt ;;
  dcp | dcp-async) [ -n "$folder" ] && load_dcp "$folder" ;;
  dcp-fixed) exists last/.metadata && load_dcp last ;;
  orbax) [ -n "$folder" ] && load "$folder/d/a" "$folder/d/b" ;;
  esac
}

if [ -e "$SHARED/started-$rank" ]; then
  load_save
  if [ "${SIDE:-}" = rows ] && is_first; then
    for row in $(seq 1 "$step"); do [ -s "$DEKUPER_OUTPUT_DIR/row-$row" ] || report skips-rows; done
  fi
  report loaded "$save"
fi

cue "started-$rank"
if [ "${SIDE:-}" = log ]; then exec 3>>"$SIDE_NAME"; fi
train
if [ "${CADENCE:-}" = often ]; then
  start_save; train; start_save
  train_until save-again; start_save
fi
train_until save-last
is_target=yes
start_save
[ "${FAULT:-}" = none ] || train_until never
wait
