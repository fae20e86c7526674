import Link from "next/link";
import Router from "next/router";
import { useEffect, useState } from "react";
import { ROUTE } from "../features/shell/routes.ts";
import { definePage } from "../features/shell/site-page.ts";
import { Empty, PageHeader } from "../ui/page.tsx";

/** Only the host knows which pages the manual has. For a missing one, the router would load this page again. */
async function hasPage(path: string): Promise<boolean> {
  if (!/^\/docs\//.test(path)) return true;
  return fetch(`${path}.html`).then(
    ({ ok }) => ok,
    () => false,
  );
}

/** A static host has no file for a run, and may not add `.html` to a path. It sends this page, which then opens the right one. */
function NotFound() {
  const [isMissing, setIsMissing] = useState(false);
  useEffect(() => {
    const [path] = ROUTE.exec(location.pathname) ?? [];
    if (path === undefined) return setIsMissing(true);
    // The router would take its own address for a jump within this page.
    const query = new URLSearchParams(location.search);
    if (location.hash !== "") query.append("via", "404");
    void hasPage(path).then((exists) => {
      if (exists) void Router.replace({ pathname: path, search: query.toString(), hash: location.hash });
      else setIsMissing(true);
    });
  }, []);
  if (!isMissing) return null;
  return (
    <>
      <PageHeader title="Not found" />
      <Empty title="There is no such page" action={<Link href="/">Go to the home page</Link>}>
        The address may be mistyped, or the link is older than this site.
      </Empty>
    </>
  );
}

export default definePage({ Static: NotFound });
