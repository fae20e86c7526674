import { z } from "zod";
import { oracleConfigSchema } from "./schema.ts";

const { owner, rates, provider, agentImage, internet, maxNotice } = oracleConfigSchema.shape;
const { privateHosts, proxy } = internet.unwrap().shape;
const stringSchema = z.string();
const anyObjectSchema = z.looseObject({});

/** Schema of the Helm chart's values. Values that become daemon settings reuse the daemon's schemas. */
const chartValuesSchema = z
  .strictObject({
    network: stringSchema.min(1),
    owner,
    rates,
    provider: stringSchema.max(provider.maxLength ?? Number.NaN),
    address: stringSchema.regex(/^[0-9A-Za-z.:-]*$/),
    ownerFirst: z.boolean(),
    maxNotice,
    tlsSecret: stringSchema,
    privateHosts,
    privateCa: stringSchema,
    proxy: z.union([proxy, z.literal("")]),
    noProxy: z.array(stringSchema.regex(/^[^\s,]+$/)),
    // The chart itself sets the omitted settings.
    settings: oracleConfigSchema
      .omit({ network: true, owner: true, rates: true, agentImage: true })
      .omit({ stateDir: true, keystore: true, passwordFile: true, settingsSecret: true })
      .partial(),
    storage: z.strictObject({ size: stringSchema, className: stringSchema }).partial(),
    daemon: z
      .strictObject({
        nodeSelector: anyObjectSchema,
        tolerations: z.array(anyObjectSchema),
        resources: anyObjectSchema,
      })
      .partial(),
    monitoring: z
      .strictObject({ enabled: z.boolean(), labels: anyObjectSchema, dcgmNamespace: stringSchema })
      .partial(),
    image: agentImage,
    agentImage,
    pullSecret: stringSchema,
    global: anyObjectSchema,
  })
  .partial()
  .required({ network: true, owner: true, rates: true, image: true, agentImage: true });

/** Returns the JSON Schema against which Helm validates the chart's values. */
export function chartValuesJsonSchema(): object {
  return z.toJSONSchema(chartValuesSchema, {
    io: "input",
    target: "draft-7",
    override: ({ jsonSchema }) => {
      for (const key of ["description", "default", "secret"]) delete jsonSchema[key];
    },
  });
}
