/**
 * Adds protection from a second source: from environment variables to a file, or from the default file to a call with
 * flags. That source never weakens what the first one gives, and never overrides a flag.
 */
import type { HistoryLimit } from '../../util/units.ts';
import type { Option } from '../options/option.ts';
import { RETENTION } from '../options/store-retention.ts';
import { OPTIONS } from '../options/table.ts';
import { type Environment, isEmptyList, mergeGiven } from './given-values.ts';
import { type Entry, type Given, type GivenValue, resolveSection } from './schema.ts';

export const PROTECTION_OPTIONS = OPTIONS.cluster.filter(({ protects }) => protects !== false);
const KEEP_RULES = OPTIONS.cluster.filter(({ path }) => path.startsWith(`${RETENTION}keep`));
const COMPACTION = PROTECTION_OPTIONS.find(({ path }) => path === 'maintenance.compaction')!;

export function withProtection(own: Given, offered: Given): Map<string, GivenValue> {
  const given = new Map(own);
  for (const option of PROTECTION_OPTIONS) {
    const offer = offered.get(option.path);
    if (offer === undefined || own.get(option.path)?.origin.kind === 'flag') continue;
    const added = option.protects === 'data' ? addedKeyOf(option, own, offer) : addedLimitOf(option, own, offered);
    if (added !== undefined) given.set(option.path, { ...added, isAdded: true });
  }
  return given;
}

/** For a cluster of a file. */
export function withProtectionVariables(own: Given, env: Environment): Map<string, GivenValue> {
  return withProtection(withKeepVariables(own, env), mergeGiven(PROTECTION_OPTIONS, { env, flags: {} }));
}

/** For a cluster or a store of a file. One without rules keeps everything, or follows its cluster, so it gets none. */
export function withKeepVariables(own: Given, env: Environment): Given {
  const offered = mergeGiven(KEEP_RULES, { env, flags: {} });
  if (offered.size === 0 || KEEP_RULES.every((rule) => parse(rule, own).value === 0)) return own;
  const added = KEEP_RULES.filter((rule) => {
    const [current, offer] = [parse(rule, own), parse(rule, offered)];
    // An invalid value is reported, and an ambiguous one stops pruning.
    const isUnclear = ({ value, ambiguity }: Entry): boolean => value === undefined || ambiguity !== undefined;
    return !isUnclear(current) && (isUnclear(offer) || keepsMore(offer, current));
  });
  return new Map([...own, ...added.map(({ path }) => [path, offered.get(path)!] as const)]);
}

/** `identity` and `identityFile` count as one option. */
function addedKeyOf({ path }: Option, own: Given, offer: GivenValue): GivenValue | undefined {
  const secret = path.replace(/File$/, '');
  const isUnset = [secret, `${secret}File`].every((form) => isEmptyList(own.get(form)?.value));
  return isUnset && !isEmptyList(offer.value) ? offer : undefined;
}

function addedLimitOf(option: Option, own: Given, offered: Given): GivenValue | undefined {
  const given = offered.get(option.path)!;
  const [current, offer] = [parse(option, own), parse(option, offered)];
  // The loader reports an invalid value.
  if (current.value === undefined) return undefined;
  if (offer.value === undefined) return given;
  const isEmergencyLimit = option.path.startsWith('maintenance.emergencyKeep');
  // Such a limit would let NOSPACE recovery compact despite `off`.
  if (isEmergencyLimit && parse(COMPACTION, own).value === 'off') return undefined;
  if (keepsMore(offer, current)) return given;
  if (own.has(option.path) || option.meansMoreIfSet !== true) return undefined;
  // A value binds where the default gives way. An added `maintenance.keep` applies beside its default: see `minKeep`.
  return isEmergencyLimit ? { ...given, value: option.default! } : given;
}

/** A duration and a number of revisions cannot be compared. */
function keepsMore({ value: offer }: Entry, { value: current }: Entry): boolean {
  if (typeof offer === 'number') return offer > (current as number);
  if (typeof offer !== 'object') return offer !== current && (offer === 'off' || offer === false);
  const [ours, theirs] = [current as HistoryLimit, offer as HistoryLimit];
  return 'ms' in theirs ? 'ms' in ours && theirs.ms > ours.ms : 'revisions' in ours && theirs.revisions > ours.revisions;
}

/** Parses a limit or a rule. Their formats need no context. */
function parse(option: Option, given: Given): Entry {
  const own = new Map([...given].filter(([path]) => path === option.path));
  return resolveSection([option], '', own, () => ({ now: new Date(0), directory: '/', credentialPath: String }), []).get(option.path)!;
}
