/** Names the event by which each of our contract calls can be recognized on the chain, whichever transaction carried it. */

import {
  type Abi,
  type AbiEvent,
  type Address,
  decodeFunctionData,
  encodeAbiParameters,
  encodeEventTopics,
  getAbiItem,
  type Hex,
  isAddressEqual,
  type RpcLog,
  zeroAddress,
} from "viem";

/** An event of the called contract. A null topic matches anything. */
export interface Effect {
  readonly topics: readonly (Hex | null)[];
  /** The event's other values, if the call determines all of them. */
  readonly data?: Hex | undefined;
}

type EventOfCall = (
  args: readonly unknown[],
  sender: Address,
) => readonly [name: string, values: Readonly<Record<string, unknown>>];

const deposited: EventOfCall = ([account, amount], from) => ["Deposited", { account, from, amount }];
const minted: EventOfCall = ([to, value]) => ["Transfer", { from: zeroAddress, to, value }];

const EVENTS = {
  approve: ([spender, value], owner) => ["Approval", { owner, spender, value }],
  permit: ([owner, spender, value]) => ["Approval", { owner, spender, value }],
  mint: minted,
  issue: minted,
  deposit: deposited,
  depositWithPermit: deposited,
  withdraw: ([to, amount], account) => ["Withdrawn", { account, to, amount }],
  createTask: ([order], consumer) => ["TaskCreated", { consumer, order }],
  extend: ([taskId]) => ["LeaseExtended", { taskId }],
  stop: ([taskId]) => ["LeaseStopped", { taskId }],
  retire: ([node]) => ["NodeRetired", { node }],
  nameSuccessor: ([node, successor]) => ["SuccessorNamed", { node, successor }],
  takeOver: ([node], owner) => ["OwnerChanged", { node, owner }],
  nameFeeSuccessor: ([successor]) => ["FeeSuccessorNamed", { successor }],
  takeOverFee: (_, to) => ["FeeRecipientChanged", { to }],
  endorseNode: ([subject, owner, expiresAt, note], endorser) => [
    "Endorsed",
    { endorser, subject, owner, expiresAt, note },
  ],
  endorseAccount: ([subject, expiresAt, note], endorser) => [
    "Endorsed",
    { endorser, subject, expiresAt, note },
  ],
  revoke: ([subject, note], endorser) => ["Revoked", { endorser, subject, note }],
  open: ([account], parent) => ["Opened", { account, parent }],
  close: ([account]) => ["Closed", { account }],
  addFormerKey: ([account]) => ["FormerKeyAdded", { account }],
} satisfies Record<string, EventOfCall>;

/** `send` accepts only these functions, so a new call does not compile until it names its event. */
export type ConfirmableFunction = keyof typeof EVENTS | "multicall";

export interface ConfirmableCall {
  readonly address: Address;
  readonly abi: Abi;
  readonly functionName: ConfirmableFunction;
  readonly args: unknown;
}

export function effectOf(call: ConfirmableCall, sender: Address): Effect {
  const { abi, functionName } = call;
  const args = call.args as readonly unknown[];
  if (functionName === "multicall") {
    // A multicall is atomic, so its first call stands for all.
    const [[data]] = args as [[Hex]];
    return effectOf({ ...call, ...decodeFunctionData({ abi, data }) } as ConfirmableCall, sender);
  }
  const eventOf: EventOfCall = EVENTS[functionName];
  const [name, values] = eventOf(args, sender);
  const event = getAbiItem({ abi, name }) as AbiEvent;
  const fields = event.inputs.filter(({ indexed }) => !indexed);
  const known = fields.map((field) => values[field.name ?? ""]);
  return {
    topics: encodeEventTopics({ abi: [event], args: values } as never) as (Hex | null)[],
    data: known.includes(undefined) ? undefined : encodeAbiParameters(fields, known),
  };
}

export function showsEffect(
  log: Pick<RpcLog, "address" | "topics" | "data">,
  contract: Address,
  { topics, data = log.data }: Effect,
): boolean {
  return (
    isAddressEqual(log.address, contract) &&
    topics.every((topic, index) => topic === null || topic.toLowerCase() === log.topics[index]) &&
    data.toLowerCase() === log.data
  );
}
