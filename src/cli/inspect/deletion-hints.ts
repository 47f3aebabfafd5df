/** Says when the requested key or namespace was deleted, and which command reads its last state. It affects only notes and errors. */
import { WardenError } from '../../errors.ts';
import { type ContentsQuery, findEarlierDeletions } from '../../inspect/before-deletion/contents-search.ts';
import { findChangedKeys, findKeyFate, findRangeDeletion, type KeyFate } from '../../inspect/before-deletion/search.ts';
import { Past, type ReadablePoint } from '../../inspect/before-deletion/past.ts';
import { type Deletion, isExact } from '../../inspect/before-deletion/timeline.ts';
import { displayKey, safeLine } from '../../inspect/display/text.ts';
import type { Keyring } from '../../inspect/keyring.ts';
import { bracketText } from '../../inspect/revisions.ts';
import { prefixRange } from '../../inspect/range.ts';
import type { KeyRange } from '../../inspect/types.ts';
import { count, plural, shortList } from '../../util/words.ts';
import { command, optionalFlag } from '../../util/quote.ts';
import { printNote } from '../output/terminal.ts';
import type { GetInvocation } from './flags.ts';
import { applyCommand, getCommand, type GetVariant, overwriteText, targetArgs } from './get-command.ts';
import { type InspectedSnapshot, isPut, type Sources } from './shared.ts';

/** All searches of one instance share one deadline. */
export class DeletionHints {
  readonly #invocation: GetInvocation;
  readonly #search: DeletionSearch;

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

// Says when the deletion of a namespace began, and which command restores it with its objects.

export interface NamespaceName {
  readonly registry: string;
  readonly name: string;
}

interface NamespaceView {
  /** The command has found its objects, and passes them on instead of showing the plain view. */
  readonly isExport?: boolean;
  /** False if the caller ignores a `recreated` lead, which saves the search for its contents. */
  readonly showsRecreated?: boolean;
}

const MAX_NAMES = 20;

/** Returns what there is to say about the last deletion of a namespace, and about its present state. */
async function findLeadsForNamespace(
  search: DeletionSearch,
  { registry, name }: NamespaceName,
  { isExport = false, showsRecreated = true }: NamespaceView,
): Promise<Lead[]> {
  const key = Buffer.from(`${registry}/namespaces/${name}`);
  const { opened, newest, deletion, present } = await search.findFate(key, { isNamespace: true, isExport });
  const prefixFlag = optionalFlag('--etcd-prefix', search.invocation.options.etcdPrefix);
  const pipeAt = (point: ReadablePoint): string =>
    applyCommand(search.invocation, { source: search.sourceOf(point), target: ['-n', name, ...prefixFlag] });
  const history = search.historyAdvice([`namespace/${name}`, ...prefixFlag]);
  const remnant = `, so ${search.opened.snapshot.name} has only a remnant of it`;
  const point = deletion && search.past.lastPointIn(deletion.intact);
  const leads: Lead[] = [];
  if (deletion !== undefined && point !== undefined) {
    const sequel = opened?.kind === 'terminating' ? remnant : newest?.kind === 'intact' ? ', and it was created again' : '';
    const describe = command('kubectl', 'describe', 'namespace', name);
    const wait = newest?.kind === 'terminating' ? `. That fails while it is Terminating: \`${describe}\` shows what holds it` : '';
    const query = { registry, namespace: name, keyring: search.keyring, deletion, revision: point.revision };
    const isShown = showsRecreated || newest?.kind !== 'intact';
    const earlier = isShown ? await findContents(search, query, pipeAt) : { fact: '', advice: '' };
    leads.push({
      kind: newest?.kind === 'intact' ? 'recreated' : 'deleted',
      fact: `the deletion of namespace ${name} began ${search.whenText(deletion)}${earlier.fact}${sequel}`,
      advice: `to restore the namespace as it was before: \`${pipeAt(point)}\`${wait}${search.caveat(deletion, point, history)}${earlier.advice}`,
    });
  } else if (opened?.kind === 'terminating') {
    leads.push({ kind: 'deleted', fact: `the deletion of namespace ${name} began at ${opened.deletionTime}${remnant}`, advice: history });
  }
  if (present !== undefined)
    leads.push({
      kind: 'present',
      fact: `namespace ${name} exists at revision ${present.revision}`,
      advice: `to restore it with its objects of that time: \`${pipeAt(present)}\``,
    });
  const unfinished = leads[0]?.kind === 'deleted' ? undefined : search.unfinished(history);
  return unfinished === undefined ? leads : [...leads, unfinished];
}

/** Returns what to append to the lead of a namespace whose objects were deleted first. That may have been on purpose. */
async function findContents(
  search: DeletionSearch,
  query: ContentsQuery,
  pipeAt: (point: ReadablePoint) => string,
): Promise<Omit<Lead, 'kind'>> {
  const { groups, isComplete } = await findEarlierDeletions(search.past, query, search.invocation.context.signal);
  const sentences = groups.flatMap(({ names, deletion }) => {
    const lack = `That lacks ${safeLine(shortList(names, MAX_NAMES))}, whose deletion began ${search.whenText(deletion)}`;
    const point = search.past.lastPointIn(deletion.intact);
    return point === undefined ? [lack] : [lack, `To restore the namespace as it was before that: \`${pipeAt(point)}\``];
  });
  if (!isComplete) sentences.push('The quick search may have missed objects that were deleted before the namespace');
  const objects = groups.flatMap(({ names }) => names).length;
  return {
    fact: objects === 0 ? '' : `, after ${count(objects, 'object')} in it had been deleted`,
    advice: sentences.map((sentence) => `. ${sentence}`).join(''),
  };
}

// The search behind the hints on deleted keys and namespaces, and the phrases that those hints share.

export interface Lead {
  /** `unfinished`: the search gave up, so the advice is a command that searches further. */
  readonly kind: 'deleted' | 'recreated' | 'present' | 'unfinished';
  readonly fact: string;
  readonly advice: string;
}

const SEARCHING = { step: 'find', message: 'searching the backups and the change log for a deletion' };

/** All searches of one instance share one deadline. */
class DeletionSearch {
  readonly invocation: GetInvocation;
  readonly opened: InspectedSnapshot;
  readonly keyring: Keyring;
  readonly past: Past;

  /** @param opened its `held.last` is the selected revision */
  constructor(invocation: GetInvocation, opened: InspectedSnapshot, sources: Sources, keyring: Keyring) {
    this.invocation = invocation;
    this.opened = opened;
    this.keyring = keyring;
    const isChosen = ({ name }: { readonly name: string }): boolean => name === (invocation.options.store ?? name);
    const chosen = { ...sources, stores: sources.stores.filter(isChosen), changeStores: sources.changeStores.filter(isChosen) };
    this.past = new Past(opened, opened.snapshot.backup, chosen);
  }

  findFate(key: Buffer, { isNamespace, isExport }: { readonly isNamespace: boolean; readonly isExport: boolean }): Promise<KeyFate> {
    const { arguments: args, options, context, output } = this.invocation;
    context.progress(SEARCHING);
    const isLatest = args[0] === 'latest' && options.at === undefined && options.revision === undefined;
    // The later changes cost a request for each segment, and a script has nobody who reads the result.
    const isScript = isExport && output.errTerminal !== true;
    const query = { key, isNamespace, includesIntact: isLatest, includesLater: isLatest && !isScript, keyring: this.keyring };
    return findKeyFate(this.past, query, context.signal);
  }

  sourceOf({ backup, revision, isUnambiguous }: ReadablePoint): string[] {
    const [typed = ''] = this.invocation.arguments;
    const keepsReference = backup === undefined || (typed === 'latest' && isUnambiguous);
    return [keepsReference ? typed : backup.id, '--revision', String(revision)];
  }

  whenText(deletion: Deletion): string {
    return `${isExact(deletion) ? `at revision ${deletion.by}` : `after revision ${deletion.intact.last}`}${this.timeText(deletion)}`;
  }

  timeText(deletion: Deletion): string {
    const time = deletion.time ?? bracketText(this.past.timeOf(deletion));
    return time === undefined ? '' : ` (${time})`;
  }

  caveat({ by }: Deletion, { revision }: ReadablePoint, history: string): string {
    if (revision + 1n === by) return '';
    return `. It lacks any change between revision ${revision} and the deletion${this.past.isComplete ? '' : `; ${history}`}`;
  }

  unfinished(advice: string): Lead | undefined {
    return this.past.isComplete
      ? undefined
      : { kind: 'unfinished', fact: 'the quick search for a deletion could not read all older data', advice };
  }

  historyAdvice(target: readonly string[]): string {
    const all = this.opened.snapshot.backup === undefined ? [] : ['--all'];
    return `\`${command('etcd-warden', 'history', this.opened.snapshot.name, ...target, ...all)}\` lists the known revisions`;
  }
}
