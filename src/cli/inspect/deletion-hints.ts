/** Says when the requested data was deleted, and which command reads its last state. It affects only notes and errors. */
import { WardenError } from '../../errors.ts';
import type { ReadablePoint } from '../../inspect/before-deletion/past.ts';
import { findChangedKeys, findRangeDeletion } from '../../inspect/before-deletion/range-search.ts';
import { displayKey } from '../../inspect/display/text.ts';
import type { Keyring } from '../../inspect/encryption/keyring.ts';
import { prefixRange } from '../../inspect/range.ts';
import type { KeyRange } from '../../inspect/types.ts';
import { count, plural } from '../../util/plural.ts';
import { printNote } from '../output/terminal.ts';
import { DeletionSearch, type Lead, SEARCHING } from './deletion-search.ts';
import type { GetInvocation } from './flags.ts';
import { getCommand, type GetVariant, overwriteText, targetArgs } from './get-command.ts';
import { findLeadsForNamespace, type NamespaceName, type NamespaceView } from './namespace-hints.ts';
import { type InspectedSnapshot, isPut, type Sources } from './shared.ts';

/** All searches of one instance share one deadline. */
export class DeletionHints {
  readonly #invocation: GetInvocation;
  readonly #search: DeletionSearch;

  /** @param opened its `held.last` is the selected revision */
  constructor(invocation: GetInvocation, opened: InspectedSnapshot, sources: Sources, keyring: Keyring) {
    this.#invocation = invocation;
    this.#search = new DeletionSearch(invocation, opened, sources, keyring);
  }

  /** @param key one that the opened data lacks */
  async findKey(key: Buffer): Promise<Lead | undefined> {
    const { deletion, present } = await this.#search.findFate(key, { isNamespace: false, isExport: false });
    const commandAt = (point: ReadablePoint): string => getCommand(this.#invocation, { source: this.#search.sourceOf(point) });
    if (present !== undefined)
      return {
        kind: 'present',
        fact: `${displayKey(key)} was written after the backup`,
        advice: `a newer value is in the change log: \`${commandAt(present)}\``,
      };
    const history = this.#search.historyAdvice(targetArgs(this.#invocation));
    const point = deletion && this.#search.past.lastPointIn(deletion.intact);
    if (deletion === undefined || point === undefined) return this.#search.unfinished(history);
    const verb = isPut(this.#invocation) ? 'put' : 'see';
    return {
      kind: 'deleted',
      fact: `${displayKey(key)} was deleted ${this.#search.whenText(deletion)}`,
      advice: `to ${verb} the last value: \`${commandAt(point)}\`${this.#search.caveat(deletion, point, history)}`,
    };
  }

  findNamespace(namespace: NamespaceName, view: NamespaceView = {}): Promise<Lead[]> {
    return findLeadsForNamespace(this.#search, namespace, view);
  }

  findPrefix(prefix: Buffer): Promise<Lead | undefined> {
    const action = this.#invocation.options.putPrefix === true ? {} : { action: ['--put-prefix'] };
    const subjectOf = (keys: number): string => `${count(keys, 'key')} with this prefix`;
    return this.#findRanges([prefixRange(prefix)], subjectOf, action, prefix);
  }

  findObjects(ranges: readonly KeyRange[]): Promise<Lead | undefined> {
    return this.#findRanges(ranges, (keys) => count(keys, 'such object'), {});
  }

  print({ kind, fact, advice }: Lead): void {
    printNote(this.#invocation.output, `${fact}; ${advice}`, kind === 'deleted' ? 'warning' : 'note');
  }

  /** Returns the error with the lead as its hint. With --json, the message stays, so that it does not depend on the search. */
  explain(error: WardenError, lead: Lead | undefined): WardenError {
    if (lead === undefined) return error;
    const isFound = lead.kind !== 'unfinished';
    if (isFound && !this.#invocation.json) return new WardenError(error.code, lead.fact, { hint: lead.advice });
    this.print(lead);
    return isFound ? new WardenError(error.code, error.message, { hint: `${lead.fact}; ${lead.advice}` }) : error;
  }

  /** @param putPrefix the prefix that the suggested command writes, if it does */
  async #findRanges(
    ranges: readonly KeyRange[],
    subjectOf: (keys: number) => string,
    variant: GetVariant,
    putPrefix?: Buffer,
  ): Promise<Lead | undefined> {
    const { signal, progress } = this.#invocation.context;
    progress(SEARCHING);
    const deletion = await findRangeDeletion(this.#search.past, ranges, signal);
    const point = deletion && this.#search.past.lastPointIn(deletion.intact);
    const history = `with one of the lost keys as KEY, ${this.#search.historyAdvice(['KEY'])}`;
    if (deletion === undefined || point === undefined) return this.#search.unfinished(history);
    const line = getCommand(this.#invocation, { ...variant, source: this.#search.sourceOf(point) });
    const caveat = this.#search.caveat(deletion, point, history);
    const overwrites = putPrefix === undefined ? '' : `. ${await this.#findOverwrites(putPrefix, point, signal)}`;
    return {
      kind: 'deleted',
      fact: `${subjectOf(deletion.keys)} ${plural(deletion.keys, 'was', 'were')} deleted after revision ${deletion.intact.last}${this.#search.timeText(deletion)}`,
      advice: `to get the data from before the deletion: \`${line}\`${overwrites}${caveat}`,
    };
  }

  async #findOverwrites(prefix: Buffer, { revision }: ReadablePoint, signal: AbortSignal): Promise<string> {
    let examples: readonly Buffer[] = [];
    await this.#search.past.attempt(async (limited) => {
      examples = await findChangedKeys(this.#search.past.opened, prefixRange(prefix), revision, limited);
    }, signal);
    return overwriteText(this.#invocation, revision, examples);
  }
}
