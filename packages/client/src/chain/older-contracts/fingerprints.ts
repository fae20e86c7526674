import type { KnownRevision } from "../fingerprint.ts";

/** The contracts of earlier releases. Before released contracts change, their `currentRevision` is copied here. */
export const releasedRevisions: readonly KnownRevision[] = [
  {
    revision: 1,
    creation: "0xa9f81520200af00d8b2c50ecaea96ec9336a134758ac3560c78852296998ef9e",
    taskRegistry: {
      hash: "0x2e979d3cbccdd277f5ec583c75da44b3bdbe82db6ce996d64b401d7d4918b6dd",
      immutables: [
        [314, 4919],
        [382, 5392],
        [601, 4051, 5091],
        [840, 2191, 2722, 4653, 5188, 5343, 5615, 5871],
        [6131],
        [6179],
        [7144],
        [7186],
        [7228],
        [7309],
        [7349],
      ],
    },
    nodeRegistry: {
      hash: "0xad3d8c60f702cf488b7dd42abc0218d235bf0006a810e6666cf31ba521be5652",
      immutables: [[234, 748]],
    },
    paymentEscrow: {
      hash: "0x466771271aef7faca2136ccc3813fe78fe255efe596dd3a24c721661ff5fb151",
      immutables: [
        [282, 651, 992],
        [419, 517, 935, 1106, 1234, 1307],
      ],
    },
  },
];
