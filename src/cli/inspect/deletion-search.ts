/** The search behind the hints on deleted keys and namespaces, and the phrases that those hints share. */
import { findKeyFate, type KeyFate } from '../../inspect/before-deletion/key-search.ts';
import { Past, type ReadablePoint } from '../../inspect/before-deletion/past.ts';
import { type Deletion, isExact } from '../../inspect/before-deletion/timeline.ts';
import type { Keyring } from '../../inspect/encryption/keyring.ts';
import { bracketText } from '../../inspect/history.ts';
import { command } from '../../util/quote.ts';
import type { GetInvocation } from './flags.ts';
import type { InspectedSnapshot, Sources } from './shared.ts';

export interface Lead {
  /** `unfinished`: the search gave up, so the advice is a command that searches further. */
  readonly kind: 'deleted' | 'recreated' | 'present' | 'unfinished';
  readonly fact: string;
  readonly advice: string;
}

export const SEARCHING = { step: 'find', message: 'searching the backups and the change log for a deletion' };

/** All searches of one instance share one deadline. */
export class DeletionSearch {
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
