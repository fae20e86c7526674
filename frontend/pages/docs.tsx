import { DocsPage } from "../features/shell/docs-page.tsx";
import { sitePage } from "../features/shell/site-page.ts";

export default sitePage({ title: "Docs", Static: DocsPage });
