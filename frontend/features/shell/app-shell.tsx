import Link from "next/link";
import { useRouter } from "next/router";
import type { ReactNode } from "react";
import { Logo } from "../../ui/logo.tsx";
import styles from "./app-shell.module.css";
import { ThemeToggle } from "./theme-toggle.tsx";

const NAV_LINKS = [
  ["/", "GPUs"],
  ["/submit", "New run"],
  ["/runs", "My runs"],
  ["/network", "Network"],
  ["/verify", "Verify"],
  ["/provide", "Provide"],
  ["/docs", "Docs"],
] as const;

/** The id of the header element into which the controls that need market data are rendered. */
export const HEADER_TOOLS_ID = "tools";

/** The header, navigation and footer around every page. It is prerendered into the static HTML. */
export function AppShell({
  children,
  className = "",
}: {
  children: ReactNode;
  className?: string | undefined;
}) {
  const path = useRouter().pathname.replace(/^\/(tasks|nodes|accounts)\//, "/network/");
  const isCurrent = (href: string) => (href === "/" ? path === "/" : path.startsWith(href));
  return (
    <div className={styles.shell}>
      <a href="#content" className={styles.skip}>
        Skip to content
      </a>
      <header className={styles.header}>
        <div className={styles.bar}>
          <Link href="/" className={styles.brand}>
            <Logo />
            <span>Dekuper</span>
          </Link>
          <nav className={styles.nav} aria-label="Main">
            {NAV_LINKS.map(([href, label]) => (
              <Link
                key={href}
                href={href}
                className={styles.link}
                aria-current={isCurrent(href) ? "page" : undefined}
              >
                {label}
              </Link>
            ))}
          </nav>
          <div className={styles.tools}>
            <div id={HEADER_TOOLS_ID} className={styles.tools} />
            <ThemeToggle />
          </div>
        </div>
      </header>
      <main id="content" className={`${styles.main} ${className}`} tabIndex={-1}>
        {children}
      </main>
      <footer className={styles.footer}>
        <p>This page talks to the chain's RPC and to the providers. It has no server of its own.</p>
        <Link href="/trust">Who gets your data</Link>
      </footer>
    </div>
  );
}
