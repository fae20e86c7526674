import { inTaskFile, type Message, msg, onCommandLine, option, plainText, setting } from "./message.ts";

/**
 * What an error code means, what to do about it, and whether a retry may help. `docs/reference/errors.md` is generated from these
 * entries.
 */
export interface ErrorEntry {
  readonly title: string;
  readonly hint: string;
  readonly retryable: boolean;
}

const structuredHints = new Map<ErrorEntry, Message>();

function errorEntry(title: string, hint: Message, retryable = false): ErrorEntry {
  const plain = { title, hint: plainText(hint), retryable };
  structuredHints.set(plain, hint);
  return plain;
}

export const defaultHintOf = (code: ErrorCode): Message => structuredHints.get(catalogue[code]) ?? "";

export const catalogue = {
  // User input
  TASK_FILE_INVALID: errorEntry(
    "task.yaml is not valid",
    "Correct the named line, and run the command again.",
  ),
  TASK_FILE_MISSING: errorEntry("The task file does not exist", "Give the path of a task.yaml."),
  UNIT_INVALID: errorEntry("A quantity could not be read", "Write it like the example in the message."),
  ENV_MISSING: errorEntry(
    "A variable that the task needs is not set",
    "Set it in your shell before you run the command, or give its value in `env`.",
  ),
  TASK_KEY_INVALID: errorEntry(
    "The task's key cannot be used",
    "Sign in with the account that ordered the task: its key opens the task's data.",
  ),
  ENV_RESERVED: errorEntry(
    "The task sets an environment variable that Dekuper sets",
    "Remove the variable from `env`.",
  ),
  INPUT_MISSING: errorEntry(
    "An input file does not exist",
    "Correct the path; it is relative to the task file.",
  ),
  DATA_INVALID: errorEntry("A recipe cannot train on this data", "Correct the data, and check it again."),
  INPUT_CHANGED: errorEntry(
    "An input file changed during its upload",
    "Run the command again when nothing writes to the file.",
    true,
  ),
  PATH_INVALID: errorEntry(
    "A path is not allowed",
    "Use a relative UTF-8 path without empty, `.` or `..` parts.",
  ),
  IMAGE_INVALID: errorEntry(
    "The image reference is not allowed",
    "Write host/name@sha256:<64 hex>, or a name that the network knows.",
  ),
  LOGIN_MISSING: errorEntry(
    "There is no login for a private image, a bucket or Hugging Face",
    "Run `docker login` for the image's registry, `aws configure` for the bucket, or `hf auth login`.",
  ),
  BUCKET_REFUSED: errorEntry(
    "A bucket or repository refused a request",
    "Correct its name, or use a login with the necessary rights. Test a bucket with `aws s3 ls s3://BUCKET`.",
  ),
  IMAGE_NOT_FOUND: errorEntry(
    "The image does not exist",
    "Check the name, or push the image before you order.",
  ),
  CONFIG_INVALID: errorEntry(
    "The configuration is not valid",
    "Correct the named key. docs/reference/node-settings.md explains each one.",
  ),
  LAUNCH_REFUSED: errorEntry(
    "The plan has found a mistake or a risk",
    "Correct it, or allow its kind. docs/reference/findings.md lists the kinds.",
  ),
  USAGE: errorEntry("The command line is not valid", [onCommandLine("Run the command with --help.")]),
  INVITATION_INVALID: errorEntry(
    "The invitation is damaged, or not meant for this command or server",
    "Copy the whole invitation again from the founder's message.",
  ),
  INVITATION_REFUSED: errorEntry("The lab refuses the invitation", "Ask the lab's founder for a new one."),
  // Chain
  NETWORK_UNKNOWN: errorEntry("No network is configured", [
    onCommandLine(
      "`dekuper market join URL` joins a market. Or give --market FILE, or run `npm start` in Dekuper's repository: the command finds that market by itself.",
    ),
  ]),
  NETWORK_MISMATCH: errorEntry(
    "The RPC serves another chain",
    "Use the RPC of the chain that the network file names.",
  ),
  CONTRACT_MISSING: errorEntry(
    "There is no contract at the address",
    "Check the network file, or deploy first.",
  ),
  CHAIN_CHANGED: errorEntry(
    "The chain is not the one that the state folder belongs to",
    "Start with a new state folder, or point the RPC at the old chain.",
  ),
  RPC_UNAVAILABLE: errorEntry(
    "No RPC answers",
    "Check the RPC URLs, and try again. Daemons and runs in progress wait for an RPC by themselves.",
    true,
  ),
  INSUFFICIENT_FUNDS: errorEntry(
    "The account cannot pay for this",
    msg`Add at least the amount shown${onCommandLine(" with `dekuper account deposit`")}.`,
  ),
  INSUFFICIENT_GAS: errorEntry(
    "The account has too little of the chain's own coin for gas",
    msg`Send the account some.${onCommandLine(" `dekuper account` and `dekuper node status` show its address.")}`,
    true,
  ),
  TRANSACTION_REVERTED: errorEntry(
    "The contract refuses the call",
    "The message names the contract's reason.",
  ),
  TRANSACTION_STUCK: errorEntry(
    "A transaction was not mined in time",
    "Dekuper sends it again with a higher fee. Check the RPC if this continues.",
    true,
  ),
  GAS_CAP_REACHED: errorEntry(
    "Gas costs more than the node may pay",
    "Raise gas.maxFeePerGas, or wait until gas is cheaper.",
    true,
  ),
  NOT_FOUND: errorEntry("There is no such task, lease or node", [
    onCommandLine("`dekuper list` shows your runs, `dekuper node status all` the nodes."),
  ]),
  NOT_ALLOWED: errorEntry(
    "This account may not do that",
    "Use the key of the account that the message names, or of the owner.",
  ),
  WRONG_STATE: errorEntry("The task is not in a state that allows this", [
    onCommandLine("`dekuper show` shows the state of a run."),
  ]),
  ORDER_INVALID: errorEntry("The order is not valid", "Correct the field that the message names."),
  NO_NODE_FITS: errorEntry("No node can run the task as ordered", [
    onCommandLine("`dekuper plan` shows each provider's reason."),
  ]),
  NODE_UNTRUSTED: errorEntry(
    "The node is outside your trust policy",
    msg`Use another provider, or trust this one${onCommandLine(" with `dekuper trust add NODE`. `dekuper trust` shows your policy")}.`,
  ),
  ENDORSEMENTS_UNREADABLE: errorEntry(
    "The market's endorsements cannot be read",
    msg`Check the RPC and the network file's \`endorsementRegistry\`. Nodes ${onCommandLine("from `dekuper trust add`", "that you trust yourself")} need no endorsement.`,
    true,
  ),
  RUN_EXISTS: errorEntry(
    "A run of this name is still running",
    msg`Give ${option("replace")} to stop it first, or ${option("new")} to pay for both.`,
  ),
  // Peers
  VERSION_UNSUPPORTED: errorEntry(
    "A peer or stored data is of a release that this one cannot work with",
    "Upgrade the side that the message names. Nothing was changed.",
  ),
  PEER_UNREACHABLE: errorEntry(
    "The node cannot be reached",
    "It may be offline. Try again: a node keeps a result for at least a day.",
    true,
  ),
  BLOB_NOT_FOUND: errorEntry(
    "No reachable node has the data",
    "Run the command again on the machine that has the inputs.",
    true,
  ),
  RESULT_INVALID: errorEntry(
    "The result is not what the node signed",
    "Keep the files as evidence, and do not use this node again.",
  ),
  RECEIPT_MISSING: errorEntry(
    "The files have no receipt",
    msg`Ask the run's owner for receipt.json.${onCommandLine(" Once the run has ended, `dekuper fetch` writes it, or says why it cannot.")}`,
  ),
  RECEIPT_INVALID: errorEntry(
    "The receipt is damaged or forged",
    "Do not trust these files. Ask the run's owner for the original receipt.json.",
  ),
  RUN_FAILED: errorEntry(
    "A run that Python waited for has not succeeded",
    "The error's `details` have its status or its result. With `check=False`, `wait` and `fetch` return them instead.",
  ),
  RESULT_INCOMPLETE: errorEntry(
    "The command exited with 0, but files or work are missing from its result",
    msg`Raise ${inTaskFile("`output.maxSize` in the task file")}, or remove it: by default, all that fits into ${setting("storage")} comes back.`,
  ),
  BLOB_CORRUPT: errorEntry(
    "The data received does not match its digest",
    "Dekuper has deleted the data. Try again, or use another node.",
    true,
  ),
  BLOB_QUOTA: errorEntry(
    "The node's storage quota for this address, or its relay's allowance, is used up",
    "Wait until earlier tasks have ended.",
    true,
  ),
  READ_DENIED: errorEntry(
    "The node refuses to hand out the data",
    "Sign in with the wallet that paid for the task.",
  ),
  MESSAGE_INVALID: errorEntry(
    "A peer sent a message that is not valid",
    "The message was ignored. If this happens again, upgrade Dekuper: the peer may run a newer release.",
  ),
  PORT_CLOSED: errorEntry(
    "Nothing listens on the worker's port",
    "Start the program that listens there, or wait until it has started.",
    true,
  ),
  // Provider
  CLUSTER_UNREACHABLE: errorEntry(
    "The Kubernetes API does not answer",
    "Check the kubeconfig. Pods keep running in the meantime.",
    true,
  ),
  CLUSTER_REFUSED: errorEntry("The cluster refuses an object", [
    onCommandLine("`dekuper node doctor` shows what the cluster allows."),
  ]),
  OUTPUT_UNREADABLE: errorEntry(
    "The output could not be read from the pod",
    "The node tries again as long as the pod exists.",
    true,
  ),
  KEYSTORE_INVALID: errorEntry("The keystore could not be opened", "Check the file and the password."),
  LEADER_LOCK_HELD: errorEntry(
    "Another daemon runs with this key",
    "Stop the other daemon: each key can have only one.",
  ),
  STATE_LOCKED: errorEntry(
    "Another process uses the state folder",
    "Stop the process shown, or choose another state folder.",
  ),
  STATE_DAMAGED: errorEntry(
    "A file of the stored state is damaged",
    msg`Restore the file, or move it away.${onCommandLine(" `dekuper list` and `dekuper stop` work without it.")}`,
  ),
  PORT_TAKEN: errorEntry("A port is already in use", "Stop what uses it, or choose another port."),
  DISK_FULL: errorEntry("The disk is full", "Free some space. Work then continues by itself.", true),
  SETUP_FAILED: errorEntry(
    "Set-up could not finish",
    "Read the log shown, then run the command again. It skips the finished steps.",
  ),
  PART_MISSING: errorEntry(
    "A package that the command needs is not installed",
    "`npm run pack` in Dekuper's repository builds every package.",
  ),
  COMPONENT_FAILED: errorEntry("A part of the local network did not start", "Read the log shown."),
  TIMED_OUT: errorEntry("It took too long", "Try again. The message says what the command waited for.", true),
  INTERNAL: errorEntry("Dekuper has a bug", "Please report this error with the log."),
} as const satisfies Record<string, ErrorEntry>;

export type ErrorCode = keyof typeof catalogue;
