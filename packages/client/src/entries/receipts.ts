export { extractReceipt, type FileSelection, WHOLE_OUTPUT } from "../data/receipt/compare.ts";
export { decodeReceipt, encodeReceipt } from "../data/receipt/in-toto.ts";
export { type Receipt, signedEntries } from "../data/receipt/receipt.ts";
export { isResultArchive, selectArchive, selectFolder } from "../data/receipt/selection.ts";
export {
  CHAIN_RECORD_MESSAGES,
  describeLooseFiles,
  describeSignedOutcome,
  describeSignedShare,
  describeUnchecked,
  missingReceiptError,
  RECEIPT_DISCLAIMER,
  type Verdict,
  verdictOf,
} from "../data/receipt/verdict.ts";
export {
  type BilledLease,
  readChainRecord,
  type Verification,
  type VerifiedResult,
  verifyFiles,
} from "../data/receipt/verify.ts";
