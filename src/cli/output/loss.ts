/** Formats the account of the writes that a command gives up. */
import { type LoginChanges, loginLines } from '../../restore/logins/changes.ts';
import { lossLines } from '../../restore/loss/account/account.ts';
import type { LossAccount } from '../../restore/loss/account/types.ts';
import type { Output } from './terminal.ts';
import { fields, render, type Text } from './text.ts';

export function lostRow(loss: LossAccount): readonly [name: string, value: Text] {
  return ['lost', lossLines(loss)];
}

/** For a command whose screen has no other rows. */
export function lostText(loss: LossAccount): Text {
  return fields([lostRow(loss)]);
}

/** For a preview or a result, which has no `lost` row. */
export function loginsText(logins: LoginChanges | undefined): Text {
  return logins !== undefined && fields([['logins', loginLines(logins)]]);
}

interface Terminal {
  readonly output: Output;
  readonly options: { readonly yes?: boolean | undefined; readonly quiet?: boolean | undefined };
}

/** `--yes --quiet` hides the screen, but not a certain loss. */
export function showBeforeActing({ output, options }: Terminal, screen: Text, loss: LossAccount): void {
  const isQuiet = options.yes === true && options.quiet === true;
  if (!isQuiet) output.err(render(screen, output.errWidth));
  else if (loss.verdict === 'lost') output.err(render(lostText(loss), output.errWidth));
}
