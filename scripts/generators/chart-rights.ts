import { readFileSync } from "node:fs";
import { type GeneratedFile, pathOf } from "./generated-file.ts";

/** The chart's account, role and admission policy: those of deploy/rbac.yaml, under the name and in the namespace of the release. */
export const chartRights: GeneratedFile = {
  path: "deploy/chart/templates/rights.yaml",
  render: () => {
    const [, ...objects] = readFileSync(pathOf("deploy/rbac.yaml"), "utf8").split(/^---\n/m);
    const text = objects
      .join("---\n")
      .replaceAll(/(?<=namespace: |serviceaccount:)dekuper-system/g, "{{ .Release.Namespace }}")
      .replaceAll("dekuper-oracle", "{{ .Release.Name }}");
    return `# Generated from deploy/rbac.yaml by \`npm run generate\`.\n${text}`;
  },
};
