import { z } from "zod";
import { oracleConfigSchema } from "./schema.ts";

const { owner, rates, provider, agentImage, internet } = oracleConfigSchema.shape;
const { privateHosts, proxy } = internet.unwrap().shape;
const text = z.string();
const group = z.looseObject({});

/** Schema of the Helm chart's values. Values that become daemon settings reuse the daemon's schemas. */
const values = z
  .strictObject({
    network: text.min(1),
    owner,
    rates,
    provider: text.max(provider.maxLength ?? Number.NaN),
    address: text.regex(/^[0-9A-Za-z.:-]*$/),
    tlsSecret: text,
    privateHosts,
    privateCa: text,
    proxy: z.union([proxy, z.literal("")]),
    noProxy: z.array(text.regex(/^[^\s,]+$/)),
    // The chart itself sets the omitted settings.
    settings: oracleConfigSchema
      .omit({ network: true, owner: true, rates: true, agentImage: true })
      .omit({ stateDir: true, keystore: true, passwordFile: true, settingsSecret: true })
      .partial(),
    storage: z.strictObject({ size: text, className: text }).partial(),
    daemon: z.strictObject({ nodeSelector: group, tolerations: z.array(group), resources: group }).partial(),
    monitoring: z.strictObject({ enabled: z.boolean(), labels: group, dcgmNamespace: text }).partial(),
    image: agentImage,
    agentImage,
    pullSecret: text,
    global: group,
  })
  .partial()
  .required({ network: true, owner: true, rates: true, image: true, agentImage: true });

/** Returns the JSON Schema against which Helm validates the chart's values. */
export function chartValuesJsonSchema(): object {
  return z.toJSONSchema(values, {
    io: "input",
    target: "draft-7",
    override: ({ jsonSchema }) => {
      for (const key of ["description", "default", "secret"]) delete jsonSchema[key];
    },
  });
}
