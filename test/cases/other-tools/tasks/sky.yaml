name: two_nodes
num_nodes: 2
workdir: project
resources:
  accelerators: {H100:1, A100-80GB:1, L4:8}
  cpus: 1+
  memory: 0.25+
  disk_size: 1
  use_spot: true
envs:
  LR: 1e-4
  MASTER_PORT: 1234
  SEED: # from the user
file_mounts:
  /data/words.txt: project/words.txt
  /checkpoints:
    name: my-bucket
    mode: MOUNT
setup: |
  false
  sudo -E mkdir /opt/mine
run: |
  set -e
  cmp ~/sky_workdir/words.txt /data/words.txt
  ips=($SKYPILOT_NODE_IPS)
  [[ -d /opt/mine ]] && echo saved > /checkpoints/rank-$SKYPILOT_NODE_RANK
  echo "rank $SKYPILOT_NODE_RANK of $SKYPILOT_NUM_NODES with $SKYPILOT_NUM_GPUS_PER_NODE GPUs, head ${ips[0]}, port $MASTER_PORT, seed $SEED, lr $LR, $(cat words.txt)"
