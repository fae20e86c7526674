export { ALLOWANCE_NAME, type Allowance, activeOrdersOf, isManagedName } from "../account/allowance.ts";
export { isMarkedClosed } from "../account/allowance-ledgers.ts";
export { closedAllowanceError } from "../account/allowance-return.ts";
export { readKeyFile, writeKeyFile } from "../account/key-file.ts";
export { type MovedBalance, sendAllCoin } from "../account/move-balance.ts";
export {
  type AccountStatement,
  type AccountStatementLine,
  allowanceLabelsOf,
  withOwnTransfers,
} from "../account/own-transfers.ts";
export { isKeyInUse, markReplaced } from "../account/replaced-key.ts";
export {
  isAccountUsed,
  type SignaturePurpose,
  type SignInContext,
  type SignInResult,
  signInMessage,
} from "../account/sign-in.ts";
export { isKeyOfEmptySignature } from "../account/signature-key.ts";
export { describeStatementLine, statementCsv } from "../account/statement-text.ts";
export type { AccountInfo, Funds, TokenInfo } from "../chain/account.ts";
export { describeShortfall, type Shortfall, shortfallOfRunning, unfundedCostOf } from "../chain/balance.ts";
export { ASK_GIVER_FOR_GAS, findGiver, readGiver } from "../chain/giver.ts";
export {
  AS_STEP,
  describeAlreadyPaid,
  describePayment,
  PAYMENT_FORMAT,
  type PaymentStore,
  type SentPayment,
  type StoredPayment,
} from "../chain/payments.ts";
export { findReceipt } from "../chain/pending.ts";
export { receiverProblem, requireReceiver } from "../chain/receiver.ts";
export { senderOf, sendTransfer } from "../chain/send.ts";
export type { PaymentLine, Period, Statement } from "../chain/statement.ts";
export {
  checkWalletRequest,
  describeWalletOutcome,
  type WalletOutcome,
  type WalletRequest,
  type WalletTracker,
} from "../chain/wallet-request.ts";
export { keyOfSignature, newSpendingKey, type SpendingKey, spendingKeyOf, taskKeyOf } from "../model/keys.ts";
export type { AccountSigner } from "../run/account.ts";
export { type RunSpending, type Spending, spendingCsv, spendingOf } from "../run/spending.ts";
