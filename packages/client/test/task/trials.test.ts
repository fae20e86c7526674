import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { parseTaskFile } from "@dekuper/protocol";
import { splitSweeps } from "../../src/task/sweep-syntax.ts";
import { describeTrial, maskTrialValues, taskOfTrial, trialNameOf, trialsOf } from "../../src/task/trials.ts";

const valuesOf = (sweep: string): string[] => trialsOf([sweep]).flatMap((trial) => Object.values(trial));

describe("the values of a sweep", () => {
  it("make one trial for each combination", () => {
    assert.deepEqual(trialsOf(["lr=1e-3,1e-4", "epochs=1"]), [
      { lr: "1e-3", epochs: "1" },
      { lr: "1e-4", epochs: "1" },
    ]);
  });

  const accepted: Record<string, string[]> = {
    "a=1, 2,": ["1", "2"],
    "a=[64,64],[128,[1,2]]": ["[64,64]", "[128,[1,2]]"],
    "a=(0.9,0.99),Adam(lr=1,eps=2)": ["(0.9,0.99)", "Adam(lr=1,eps=2)"],
    'a={"x": "1,]"},{}': ['{"x": "1,]"}', "{}"],
    'a="arc,piqa",\'x,y\',"","1..3"': ["arc,piqa", "x,y", "", "1..3"],
    'a="say \\"hi\\"\\n","C:\\data"': ['say "hi"\n', "C:\\data"],
    "a=it's,5\",x\\,y": ["it's", '5"', "x,y"],
    "+a=\"1\",'x,y',x\\,y": ['"1"', "'x,y'", "x\\,y"],
    "a=../x,1.2.3,a..b": ["../x", "1.2.3", "a..b"],
    "a=1..3,7,-1..-2": ["1", "2", "3", "7", "-1", "-2"],
    "a=0..10..5,0..5:4": ["0", "5", "10", "0", "4"],
    "a=08..10": ["08", "09", "10"],
    "a=0.1..0.3..0.1": ["0.1", "0.2", "0.3"],
    "a=range(3)": ["0", "1", "2"],
    "a.b=range(1, 6, 2)": ["1", "3", "5"],
    "a=range(2,0,step=-1)": ["2", "1"],
    "a=range(0,1,0.5)": ["0.0", "0.5"],
    "a=range(1e-3,3e-3,1e-3)": ["0.001", "0.002"],
    "a=choice(relu, [1,2], 'x,y')": ["relu", "[1,2]", "x,y"],
  };
  for (const [sweep, values] of Object.entries(accepted))
    it(`are read from ${sweep}`, () => assert.deepEqual(valuesOf(sweep), values));

  const refused: Record<string, RegExp> = {
    lr: /expected lr=1e-3,1e-4/,
    "lr=,": /expected lr=1e-3,1e-4/,
    "a=1,[2,3": /got \[2,3, expected a closing \]/,
    "a=[1,2)": /matching brackets/,
    "a='x,y": /a closing '/,
    "a=0.1..0.5": /a step too/,
    "a=1..5..0": /other than 0/,
    "a=range(3,3)": /not empty/,
    "a=range(1,x)": /range\(START,STOP\)/,
    "a=range(1,2,3,4)": /range\(START,STOP\)/,
    "a=choice()": /choice\(a,b\)/,
    "a.b=interval(0,1)": /choice\(a,b\)/,
    "a=1..10001": /got 10,001 trials, expected at most 10,000/,
    "a=range(1e29)": /got 100(,000){9} trials/,
  };
  for (const [sweep, message] of Object.entries(refused))
    it(`are refused in ${sweep}`, () => assert.throws(() => trialsOf([sweep]), { code: "USAGE", message }));

  it("are separated by spaces in the app's field, except inside a value", () => {
    const text = ' lr = 1, 2  p="a = b c",d layers=[1, 2 ] ';
    assert.deepEqual(splitSweeps(text), ["lr=1, 2", 'p="a = b c",d', "layers=[1, 2 ]"]);
  });

  it("are counted before they are combined", () => {
    assert.equal(trialsOf(["a=1..100", "b=1..100"]).length, 10_000);
    const nine = [..."ABCDEFGHI"].map((name) => `${name}=1,2,3,4,5,6,7,8,9,10`);
    assert.throws(() => trialsOf(nine), /got 1,000,000,000 trials, expected at most 10,000/);
  });

  it("cannot set one variable or override twice", () => {
    assert.throws(() => trialsOf(["lr=1,2", "lr=3,4"]), /got lr twice/);
    assert.throws(() => trialsOf(["a.b=1", "++a.b=2"]), /got a\.b twice/);
    const file = parseTaskFile("env: { LR: 1 }\nduration: 1m");
    assert.throws(() => taskOfTrial(file, 1, { lr: "1", LR: "2" }), /got LR twice/);
  });

  it("give the last trial of a long name a valid name", () => {
    assert.equal(trialNameOf("x".repeat(63), 10_000).length, 63);
  });
});

describe("the jobs of a list", () => {
  const [job = {}] = trialsOf({ commands: ["echo $& | tee a,b"] });
  const commandOf = (text: string) => taskOfTrial(parseTaskFile(`duration: 1m\n${text}`), 1, job).command;

  it("replace the task's command, or its placeholder", () => {
    assert.equal(commandOf("command: python a.py"), "echo $& | tee a,b");
    assert.equal(commandOf("command: time $SWEEP_ARGS"), "time echo $& | tee a,b");
    assert.equal(commandOf("command: [time, $SWEEP_ARGS]"), "time echo $& | tee a,b");
  });

  it("are shown as their commands, without secrets", () => {
    const [secret = {}] = trialsOf({ commands: ["python a.py --api-key s3cr3t-value-123 --n 1"] });
    assert.equal(describeTrial(maskTrialValues(secret)), "python a.py --api-key *** --n 1");
  });

  it("get the commands that only prepare them, which are no jobs", () => {
    const commands = ["arch=a", "python a.py $arch"];
    assert.deepEqual(trialsOf({ commands }).map(describeTrial), ["arch=a; python a.py $arch"]);
  });

  it("are refused if there are none, or too many", () => {
    for (const commands of [[], [" "], Array<string>(10_001).fill("true")])
      assert.throws(() => trialsOf({ commands }), /needs 1 to 10,000 commands/);
  });
});
