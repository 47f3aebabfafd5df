import { type ErrorCode, WardenError } from '../../errors.ts';

export type Rule =
  | 'unfinished'
  | 'rival'
  | 'quorum-unknown'
  | 'quorum-returned'
  | 'still-writing'
  | 'other-history'
  | 'other-cluster'
  | 'newer-elsewhere'
  | 'deleted-files'
  | 'data-intact'
  | 'unrelated'
  | 'disputed'
  | 'nothing-to-undo'
  | 'successor-in-use'
  | 'ends-quorum'
  | 'reverts-bump'
  | 'second-quorum';

/** A decision against the command. Its hint is the complete advice. */
export class Refusal extends WardenError {
  readonly action = 'refuse';
  readonly rule: Rule;
  declare readonly hint: string;

  constructor(rule: Rule, message: string, hint: string, code: ErrorCode = 'refused') {
    super(code, message, { hint });
    this.rule = rule;
  }
}
