import { displayKey } from '../../inspect/display/text.ts';

/** Counts keys, and keeps the first of them. */
export class KeySample {
  readonly keys: Buffer[] = [];
  size = 0;
  readonly #limit: number;

  constructor(limit: number) {
    this.#limit = limit;
  }

  add(key: Buffer): void {
    this.size += 1;
    // Copy the key, because it can be a view of an entire page.
    if (this.keys.length < this.#limit) this.keys.push(Buffer.from(key));
  }

  names(): string[] {
    return this.keys.map((key) => displayKey(key));
  }

  text(limit = this.#limit): string {
    const names = this.names().slice(0, limit);
    const more = this.size - names.length;
    return `${names.join(', ')}${more > 0 ? ` and ${more} more` : ''}`;
  }
}
