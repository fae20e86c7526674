/** A Go package that has to be compiled, or is in Go's cache. */
export interface GoPackage {
  readonly path: string;
  /** Its module's version; empty in the standard library. Programs may use several versions of a package. */
  readonly version: string;
  readonly isCached: boolean;
}

/** Packages that must be compiled before the time left is estimated. */
const SAMPLE = 25;

/** Counts the packages of several programs that are built one after the other. */
export class BuildProgress {
  private readonly packages: ReadonlyMap<string, readonly GoPackage[]>;
  private readonly all = new Set<string>();
  private readonly done = new Set<string>();
  private readonly cached: number;
  private program = "";

  /** `packages` by program. */
  constructor(packages: ReadonlyMap<string, readonly GoPackage[]>) {
    this.packages = packages;
    for (const found of [...packages.values()].flat()) {
      this.all.add(keyOf(found));
      if (found.isCached) this.done.add(keyOf(found));
    }
    this.cached = this.done.size;
  }

  /** The build of a program begins. */
  begin(program: string): void {
    this.program = program;
  }

  /** Reads a line of `go build -v`, which names each compiled package. Returns whether the line names one. */
  compiles(line: string): boolean {
    const found = this.packages.get(this.program)?.find(({ path }) => path === line);
    if (found !== undefined) this.done.add(keyOf(found));
    return found !== undefined;
  }

  /** Call it after the build of a program. The next program can reuse the compiled packages. */
  end(): void {
    for (const found of this.packages.get(this.program) ?? []) this.done.add(keyOf(found));
  }

  /** Describes the progress of the builds, `seconds` after the first began. */
  text(seconds: number): string {
    const compiled = this.done.size - this.cached;
    const left = this.all.size - this.done.size;
    const estimate = compiled < SAMPLE || left === 0 ? "" : `, ${timeLeft((seconds / compiled) * left)}`;
    return `building ${this.program}: ${this.done.size} of ${this.all.size} packages${estimate}`;
  }
}

function keyOf({ path, version }: GoPackage): string {
  return `${path}@${version}`;
}

function timeLeft(seconds: number): string {
  return seconds < 60 ? "under 1 min left" : `about ${Math.round(seconds / 60)} min left`;
}
