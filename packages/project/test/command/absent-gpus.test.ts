// biome-ignore-all lint/suspicious/noTemplateCurlyInString: these are shell scripts
import { deepEqual, match } from "node:assert/strict";
import { it } from "node:test";
import { absentGpuFindings } from "../../src/command/absent-gpus.ts";

const kindsOf = (text: string, gpus = 1, path = "", env = {}) =>
  absentGpuFindings([{ path, text }], env, gpus).map(({ kind }) => kind);

it("a GPU number that the pod lacks stops the launch, however the task gives it", () => {
  for (const kinds of [
    kindsOf("CUDA_VISIBLE_DEVICES=3 nohup python train.py >log 2>&1 &"),
    kindsOf("export CUDA_VISIBLE_DEVICES=1\npython train.py", 1, "run.sh"),
    kindsOf("gpu=2; env CUDA_VISIBLE_DEVICES=$gpu python train.py"),
    kindsOf("for g in 0 1; do CUDA_VISIBLE_DEVICES=$g python train.py & done"),
    kindsOf("bash -c 'CUDA_VISIBLE_DEVICES=0,3 python train.py'", 2),
    kindsOf("python train.py --device cuda:1"),
    kindsOf('os.environ["CUDA_VISIBLE_DEVICES"] = "2"', 1, "train.py"),
    kindsOf("python train.py", 1, "", { CUDA_VISIBLE_DEVICES: "1" }),
  ])
    deepEqual(kinds, ["gpu-not-present"]);
  const [found] = absentGpuFindings([{ path: "a.sh", text: "CUDA_VISIBLE_DEVICES=4,5 ./a" }], {}, 2);
  match(
    found?.message ?? "",
    /^CUDA_VISIBLE_DEVICES=4,5 in a.sh names GPU 4, but the pod has only GPUs 0 to 1\./,
  );
});

it("a GPU number stops nothing if the pod has it, or if it does not apply", () => {
  for (const kinds of [
    kindsOf("CUDA_VISIBLE_DEVICES=0 python train.py --device cuda:0"),
    kindsOf("CUDA_VISIBLE_DEVICES=3 python train.py", 4),
    kindsOf("CUDA_VISIBLE_DEVICES=3 python train.py", 0),
    kindsOf("CUDA_VISIBLE_DEVICES=-1 python a.py; CUDA_VISIBLE_DEVICES= python b.py"),
    kindsOf("export CUDA_VISIBLE_DEVICES=3; CUDA_VISIBLE_DEVICES=0 python train.py"),
    kindsOf("CUDA_VISIBLE_DEVICES=${GPU:-3} python train.py", 1, "", { GPU: "0" }),
    kindsOf("if [ $N = 8 ]; then export CUDA_VISIBLE_DEVICES=7; fi\npython train.py # cuda:2"),
  ])
    deepEqual(kinds, []);
});

it("more numbers than GPUs get only a note, since all GPUs are used", () => {
  deepEqual(kindsOf("CUDA_VISIBLE_DEVICES=0,1,2,3 python train.py"), ["project-note"]);
});
