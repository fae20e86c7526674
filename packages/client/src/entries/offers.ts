export type { FoundOffers } from "../lease/order/find.ts";
export { affordableSeconds, priceAt, totalRateOf } from "../lease/order/limits.ts";
export { gpuLabelOf, gpusOfOffers, gpusOfRun, lookUpGpus } from "../lease/order/offered-gpus.ts";
export { describePassedOver } from "../lease/order/ranking.ts";
export type { StartProgress } from "../lease/order/start-options.ts";
export { budgetAfter } from "../model/budget.ts";
export { listPriceOf } from "../model/list-price.ts";
export type { FoundOffer, ProviderTrackRecord } from "../model/offer.ts";
export { sizedSpec } from "../model/sizing.ts";
export { type PricedOffers, priceOffers } from "../run/proposal.ts";
export {
  type Board,
  type BoardGap,
  boardOf,
  describeLoad,
  readHeartbeats,
  readQueues,
} from "../transport/board.ts";
