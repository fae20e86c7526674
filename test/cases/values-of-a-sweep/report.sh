#!/bin/sh
echo "$PYTHON $MODE $RUN $LR $FLAG"
printf '%s\n' "$PROMPT"
echo "token $HF_TOKEN has ${#HF_TOKEN} characters"
echo "{\"lr\": $RATE}" >/output/metrics.json
head -c 3000000 /dev/zero >/output/model.bin # more than output.maxSize
