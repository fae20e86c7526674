export {
  DEFAULT_ENDORSEMENT_SECONDS,
  type Endorsement,
  type EndorsementPage,
  type EndorsementStatus,
  endorserName,
  expiresSoon,
  MAX_ENDORSEMENT_SECONDS,
  requireEndorsementTerms,
} from "../chain/endorsements.ts";
export { TrustSource } from "../chain/trust-source.ts";
export { type AccessItem, describeAccess, escapeControls, formatAccess } from "../model/access.ts";
export { describeExposure, type Exposure } from "../model/exposure.ts";
export { checkedTrustOption, mergeProviderChoices } from "../model/provider-choice.ts";
export {
  describeVerdict,
  judgeNode,
  NO_POLICY_WARNING,
  type TrustPolicy,
  type TrustVerdict,
  trustedNodesOf,
  trustPolicyOf,
} from "../model/trust.ts";
export {
  decodeUserTrust,
  EMPTY_USER_TRUST,
  editUserTrust,
  encodeUserTrust,
  type TrustEdit,
  type UserTrust,
} from "../model/user-trust.ts";
export { recordedChoiceOf } from "../run/health/current-trust.ts";
export { trustOf } from "../transport/trust-gate.ts";
