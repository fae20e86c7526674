import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { PaceReader } from "../../../src/leases/progress/pace-reader.ts";

/** A log on a fake clock. */
class Log {
  reader = new PaceReader();
  private now = 1_800_000_000;

  print(text: string, afterSeconds = 0): this {
    this.now += afterSeconds;
    this.reader.read(Buffer.from(text), this.now);
    return this;
  }

  loop(from: number, to: number, textOf: (n: number) => string, secondsEach = 2): this {
    for (let n = from; n <= to; n++) this.print(textOf(n), secondsEach);
    return this;
  }

  /** Checks the position, as in `20/100 per epoch`, and the seconds per step to within 5 %. */
  expect(position: string, seconds = 2): this {
    const {
      step,
      total = "?",
      isPerEpoch,
      countsEpochs,
      secondsPerStep,
    } = this.reader.pace ?? assert.fail("no pace");
    assert.equal(
      `${step}/${total}${isPerEpoch ? " per epoch" : ""}${countsEpochs ? " epochs" : ""}`,
      position,
    );
    assert.ok(Math.abs(secondsPerStep / seconds - 1) < 0.05, `${secondsPerStep}s per step`);
    return this;
  }
}

const bar = (n: number, total: number, label = "", postfix = "") =>
  `${label} ${Math.floor((100 * n) / total)}%|██▏   | ${n}/${total} [00:10<10:00,  2.00s/it${postfix}]\r`;
const training = (n: number) => `${n}/20000 train_loss: 2.9775\n`;

describe("the counter is found", () => {
  for (const format of [
    "#/20000",
    "#/20000 steps",
    "step:#/20000 train_loss:2.9 step_avg:83.2ms",
    "Step # of 20,000",
    " iteration     #/   20000 | consumed samples: 4096 | lm loss: 1.0E+01",
    "12/25 10:00:00 - mmengine - INFO - Iter(train) [  #/20000]  loss: 1.2",
    "2027/01/02 10:00:00,123 Schritt #/20000 Fehler 0.1234",
    "\x1b[32m#\x1b[0m/20000 loss 2.5 correct 98/100",
    "tokens #000/20000000 step #/20000 loss 2.5",
    "epoch 1/1 step #/20000",
  ])
    it(`in ${JSON.stringify(format)}`, () => {
      new Log().loop(1981, 2000, (n) => `${format.replaceAll("#", `${n}`)}\n`).expect("2000/20000");
    });

  it("when it gains a thousands separator", () => {
    new Log().loop(990, 1010, (n) => `step ${n.toLocaleString("en")}\n`).expect("1010/?");
  });

  it("among countless other fractions", () => {
    new Log().loop(1, 200, (n) => `${training(n)}kept 1/${n}, dropped 1/${n}\n`).expect("200/20000");
  });

  it("when several processes print it, some of them late", () => {
    new Log().loop(10, 60, (n) => [0, 5, 3, 1].map((lag) => training(n - lag)).join("")).expect("60/20000");
  });

  it("after a warm-up, and during a final evaluation", () => {
    const log = new Log().loop(1, 20, (n) => `warmup ${n}/20 loss 9.1\n`, 9);
    log.loop(1, 100, training).expect("100/20000");
    log.loop(1, 300, (n) => `eval ${n}/900 loss 2.1\n`, 1).expect("100/20000");
  });

  it("in Trainer's bar after a resume, between preprocessing and evaluation", () => {
    const metrics = "{'loss': 1.25, 'epoch': 0.52}\n";
    const log = new Log().loop(0, 900, (n) => bar(n, 900)).print(bar(0, 600));
    log.loop(501, 550, (n) => bar(n, 600) + (n % 10 ? "" : metrics)).expect("550/600");
    log.loop(0, 300, (n) => bar(n, 400), 1).expect("550/600");
  });
});

describe("nothing is reported", () => {
  const scores = [9012, 9420, 9633, 9701, 9790, 9812, 9808, 9840, 9851, 9849, 9870, 9874];
  for (const [what, textOf] of Object.entries<(n: number) => string>({
    dates: (n) => `${n}/12/2027 loss 0.5\n2027/${n}/12 loss 0.5\n`,
    shards: (n) => `${n}/40 shards\n10:00:01.123 fetched ${n}/40 in 1.234s\n`,
    "labelled bars": (n) => bar(n, 40, "Loading checkpoint shards:"),
    "bars of bytes": (n) => ` ${n}%|█ | ${n}M/100M [00:01<00:09, 10MB/s]\r`,
    scores: (n) => `loss 0.0312, correct ${scores[n - 1]}/10000\n`,
    paths: (n) => `loss 0.5, saved runs/${n}/100\n`,
  }))
    it(`for ${what}`, () => assert.equal(new Log().loop(1, 12, textOf).reader.pace, undefined));

  it("for one burst", () => assert.equal(new Log().loop(1, 500, training, 0.001).reader.pace, undefined));
});

describe("a counter that starts over", () => {
  it("never gives its total for the run's in Lightning", () => {
    const log = new Log();
    for (const epoch of [0, 1, 2]) {
      const line = (n: number) => bar(n, 100, `Epoch ${epoch}:`, ", v_num=0");
      log.print(line(0)).loop(1, 40, line).expect("40/100 per epoch").loop(41, 100, line);
      log.loop(0, 20, (n) => bar(n, 20, "Validation DataLoader 0:"), 0.1);
    }
  });

  const layouts: Record<string, (epoch: number, n: number) => string> = {
    Keras: (epoch, n) =>
      `${n === 1 ? `Epoch ${epoch}/10\n` : ""}\b\b\x1b[1m ${n}/100\x1b[0m ━━ 9s 2s/step - loss: 0.3\r`,
    "unnamed epochs from zero": (epoch, n) => `[${epoch - 1}/10][${n}/100] Loss_D: 0.5\n`,
    "named epochs": (epoch, n) => `Epoch [${epoch}/10], Step [${n}/100], Loss: 0.5\n`,
  };
  for (const [name, line] of Object.entries(layouts))
    it(`is multiplied out from the second epoch on, with ${name}`, () => {
      const log = new Log();
      for (let epoch = 1; epoch <= 6; epoch++) {
        log
          .loop(1, 40, (n) => line(epoch, n))
          .expect(epoch === 1 ? "40/100 per epoch" : `${epoch - 1}40/1000`);
        log.loop(41, 100, (n) => line(epoch, n));
      }
    });

  it("differs from one that continues across epochs", () => {
    new Log().loop(1, 70, (n) => `epoch ${Math.floor(n / 50)} step ${n}/500\n`).expect("70/500");
  });

  it("is not needed to time whole epochs", () => {
    new Log().loop(1, 5, (n) => `Epoch ${n}/90 loss 0.5\n`, 60).expect("5/90 epochs", 60);
  });

  it("is not taken for the whole run by a restarted daemon", () => {
    const log = new Log().print("Epoch 1/10\n").loop(1, 20, training);
    log.reader = new PaceReader(log.reader.pace);
    log
      .expect("20/20000 per epoch")
      .loop(21, 90, training, 0.001)
      .loop(91, 120, training)
      .expect("120/20000 per epoch");
  });
});

describe("the seconds per step", () => {
  it("leave out compiling, and a single hang", () => {
    const log = new Log()
      .print(training(0))
      .print(training(1), 600)
      .loop(2, 300, training)
      .expect("300/20000");
    log.print("", 3600).loop(301, 400, training).expect("400/20000");
  });

  it("include regular pauses", () => {
    const log = new Log();
    for (let n = 0; n < 10_000; n += 500) log.print("", 500).loop(n + 1, n + 500, training);
    log.expect("10000/20000", 3);
  });

  it("are right for buffered output", () => {
    const log = new Log();
    for (let n = 0; n < 600; n += 150) log.print("", 300).loop(n + 1, n + 150, training, 0.001);
    log.expect("600/20000");
  });

  it("survive a return to a checkpoint", () => {
    new Log().loop(1, 900, training).loop(501, 520, training).expect("520/20000");
  });

  it("follow a change within an hour, after 30 days", () => {
    const line = (n: number) => `step ${100 * n}/9000000\n`;
    new Log().loop(1, 12_960, line, 200).loop(12_961, 12_972, line, 300).expect("1297200/9000000", 3);
  });
});
