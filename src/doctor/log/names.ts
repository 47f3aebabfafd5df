/** Maps hex member IDs to names. Logs show names only when a member starts or joins, so names are resolved at the end. */

/** A file with more members is not the log of a real cluster. */
const MAX_MEMBERS = 1000;

export class Names {
  readonly #names = new Map<string, string>();
  readonly #urls = new Map<string, readonly string[]>();
  readonly #byUrl = new Map<string, string>();

  learn(id: string, name: string, urls: readonly string[] = []): void {
    if (id === '' || this.#urls.size > MAX_MEMBERS || this.#names.size > MAX_MEMBERS) return;
    if (name !== '') this.#names.set(id, name);
    if (urls.length > 0) this.#urls.set(id, urls);
  }

  /** @param text as in --initial-cluster: `m1=http://a:2380,m2=http://b:2380` */
  learnCluster(text: string): void {
    for (const pair of text.split(',').slice(0, MAX_MEMBERS)) {
      const [, name, url] = /^\s*([^=]+)=(\w+:\/\/\S+)$/.exec(pair) ?? [];
      if (name !== undefined && url !== undefined && this.#byUrl.size < MAX_MEMBERS) this.#byUrl.set(url, name);
    }
  }

  /** Returns undefined if the log does not show the name. */
  nameOf(id: string): string | undefined {
    return (
      this.#names.get(id) ??
      this.#urls
        .get(id)
        ?.map((url) => this.#byUrl.get(url))
        .find((name) => name !== undefined)
    );
  }

  /** Returns the display name: the member name, or else the ID. */
  label(id: string): string {
    return this.nameOf(id) ?? id;
  }

  urlsOf(id: string): readonly string[] {
    return this.#urls.get(id) ?? [];
  }
}
