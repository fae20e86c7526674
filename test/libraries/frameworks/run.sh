# Runs Flower and hivemind from the packages in site/, and prepares the shell for the command of examples/torchft.
set -e
export PYTHONPATH=$PWD/site PYTHONDONTWRITEBYTECODE=1 OMP_NUM_THREADS=1 FLWR_TELEMETRY_ENABLED=0
torchft_lighthouse() { python3 site/bin/torchft_lighthouse "$@"; }

if [ "$NODE_RANK" = 0 ]; then python3 frameworks/flower.py server & fi
python3 frameworks/flower.py
python3 frameworks/hive.py

# torchft labels its groups for the flight recorder, which the test image's PyTorch 2.6 does not allow.
sed -i -E 's/backend_class.options.(global_ranks_in_group|group_name) =/_ =/' site/torchft/process_group.py
