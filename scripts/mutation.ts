/**
 * Mutation testing: puts one small fault after another into the contracts, and reports the faults that no test notices.
 * `node scripts/mutation.ts` writes `contracts/mutation.json`; with `--match TEXT` it judges only the faults whose line
 * contains this text, and writes nothing. `--contract NAME` does the same for one contract, with only the suite of that name.
 */
import { globSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import hre from "hardhat";
import Mocha from "mocha";
import { type CompiledContract, compile, parse, readSources, root } from "./mutation/compiler.ts";

/** One fault: `text` replaces the characters from `start` to `end` of a file. */
interface Mutant {
  readonly file: string;
  readonly line: number;
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

interface SyntaxNode {
  readonly nodeType: string;
  /** Offset, length and file, in bytes. */
  readonly src: string;
  readonly [field: string]: unknown;
}

const { match, contract } = parseArgs({
  options: { match: { type: "string", default: "" }, contract: { type: "string" } },
}).values;
const files = globSync(`contracts/${contract ?? "*"}.sol`, { cwd: root }).sort();
/** These tests measure the optimized code, or do not deploy what is in memory. */
const unfitTests = /(gas|deploy|released)\.test\.ts$|block\.number/;
const sources = readSources(files);

const operators: Readonly<Record<string, readonly string[]>> = {
  "<": ["<=", ">"],
  "<=": ["<", ">"],
  ">": [">=", "<"],
  ">=": [">", "<"],
  "==": ["!="],
  "!=": ["=="],
  "&&": ["||"],
  "||": ["&&"],
  "+": ["-"],
  "-": ["+"],
  "*": ["/"],
  "/": ["*"],
  "%": ["*"],
};

function rangeOf(node: SyntaxNode): readonly [start: number, end: number] {
  const [offset = 0, length = 0] = node.src.split(":").map(Number);
  return [offset, offset + length];
}

/** The replacements of one node of the syntax tree, each with its range. */
function* faultsIn(node: SyntaxNode, code: string): Generator<readonly [number, number, string]> {
  const [start, end] = rangeOf(node);
  const part = (name: string) => rangeOf(node[name] as SyntaxNode);
  switch (node.nodeType) {
    case "BinaryOperation": {
      const [from, to] = [part("leftExpression")[1], part("rightExpression")[0]];
      const operator = String(node.operator);
      for (const other of operators[operator] ?? [])
        yield [from, to, code.slice(from, to).replace(operator, other)];
      break;
    }
    case "IfStatement":
    case "Conditional":
      for (const value of ["true", "false"]) yield [...part("condition"), value];
      break;
    case "ExpressionStatement":
    case "EmitStatement":
      yield [start, end, ""];
      break;
    case "ModifierInvocation":
      yield [start, end, ""];
      break;
    case "MemberAccess":
      if (node.memberName === "min") yield [start, end, "Math.max"];
      if (node.memberName === "max") yield [start, end, "Math.min"];
      break;
    case "Literal":
      if (node.kind === "number") yield [start, end, code.slice(start, end).replace(/^[\d_]+/, "($&+1)")];
      break;
  }
}

/** All faults of a file: in its functions, and in its constants. */
function mutantsOf(file: string): readonly Mutant[] {
  const code = sources.get(file) ?? "";
  const mutants: Mutant[] = [];
  const visit = (node: unknown) => {
    if (typeof node !== "object" || node === null) return;
    if ("nodeType" in node) {
      for (const [start, end, text] of faultsIn(node as SyntaxNode, code))
        mutants.push({ file, line: code.slice(0, start).split("\n").length, start, end, text });
    }
    for (const child of Object.values(node)) visit(child);
  };
  visit(parse(sources, file));
  return mutants;
}

/** Compiles the sources with this fault; undefined if the compiler refuses it. */
function compileWith({ file, start, end, text }: Mutant): readonly CompiledContract[] | undefined {
  const code = sources.get(file) ?? "";
  try {
    return compile(new Map(sources).set(file, code.slice(0, start) + text + code.slice(end)));
  } catch {
    return undefined;
  }
}

/** Has Hardhat deploy these contracts in place of the built ones. */
let deployed: readonly CompiledContract[] = [];
const { artifacts } = hre;
const readArtifact = artifacts.readArtifact.bind(artifacts);
artifacts.readArtifact = async (name) => {
  const artifact = await readArtifact(name);
  const found = deployed.find((one) => one.name === artifact.contractName);
  if (found === undefined) return artifact;
  return {
    ...artifact,
    abi: found.abi,
    bytecode: `0x${found.creation}`,
    deployedBytecode: `0x${found.runtime}`,
  } as never;
};

const mocha = new Mocha({ bail: true, timeout: 60_000, reporter: class {} as never });
mocha.cleanReferencesAfterRun(false).grep(unfitTests).invert();
for (const file of globSync("test/contracts/*.test.ts", { cwd: root }).sort())
  if (!unfitTests.test(file)) mocha.addFile(join(root, file));
await mocha.loadFilesAsync();
if (contract !== undefined) mocha.suite.suites = mocha.suite.suites.filter(({ title }) => title === contract);
if (files.length === 0 || mocha.suite.suites.length === 0)
  throw new Error(`No contract and suite are called ${contract}.`);
const { networkHelpers } = await import("../test/contracts/chain.ts");

/** Runs the tests up to the first failure. The suite that failed goes first the next time: it is likely to fail again. */
async function passes(contracts: readonly CompiledContract[]): Promise<boolean> {
  deployed = contracts;
  networkHelpers.clearSnapshots();
  let failed: string | undefined;
  await new Promise((resolve) => {
    mocha.run(resolve).once("fail", (test) => {
      failed = test.titlePath()[0];
    });
  });
  mocha.suite.suites.sort((a, b) => Number(b.title === failed) - Number(a.title === failed));
  return failed === undefined;
}

const lineOf = ({ file, line }: Mutant) => (sources.get(file) ?? "").split("\n")[line - 1]?.trim() ?? "";
if (!(await passes(compile(sources)))) throw new Error("The tests fail without any fault.");

let killed = 0;
const survivors: string[] = [];
for (const mutant of files.flatMap(mutantsOf).filter((each) => lineOf(each).includes(match))) {
  const contracts = compileWith(mutant);
  if (contracts === undefined) continue;
  if (!(await passes(contracts))) killed++;
  else {
    const { file, line, start, end, text } = mutant;
    const before = (sources.get(file) ?? "").slice(start, end).trim();
    survivors.push(`${file}:${line}: ${before} -> ${text.trim() || "nothing"}`);
    console.log(`survived: ${survivors.at(-1)}`);
  }
  if ((killed + survivors.length) % 20 === 0) console.log(`${killed} killed, ${survivors.length} survived`);
}
const score = Number((killed / (killed + survivors.length)).toFixed(3));
console.log(`${killed} killed, ${survivors.length} survived: ${score}`);
if (match === "" && contract === undefined) {
  const report = { mutants: killed + survivors.length, killed, score, survivors };
  writeFileSync(join(root, "contracts/mutation.json"), `${JSON.stringify(report, null, 2)}\n`);
}
