/** Formats the safety rules that are checked before maintenance and membership changes. */
import { hintLine, type Text } from './text.ts';
import { type Column, table } from './table.ts';

export interface CheckedRule {
  readonly rule: string;
  readonly member?: string | undefined;
  readonly message: string;
  readonly hint?: string | undefined;
}

/** Prints one line per rule. A hint that several rules share follows the last of them. */
export function rulesText<Rule extends CheckedRule>(
  rules: readonly Rule[],
  label: (rule: Rule) => string,
  { namesRule = true } = {},
): Text {
  return rules.map((rule, at) => {
    const { hint } = rule;
    const repeated = rules.slice(at + 1).some((later) => later.hint === hint);
    return [`${label(rule)}${namesRule ? ` (${rule.rule})` : ''}: ${aboutMember(rule)}`, hint !== undefined && !repeated && hintLine(hint)];
  });
}

export function aboutMember({ member, message }: CheckedRule): string {
  return member === undefined || message.includes(member) ? message : `${member}: ${message}`;
}

export function rulesTable(rules: readonly (CheckedRule & { readonly verdict: string })[]): Text {
  return rules.length === 0 ? undefined : ['', table(COLUMNS, rules)];
}

const COLUMNS: readonly Column<CheckedRule & { readonly verdict: string }>[] = [
  { title: 'VERDICT', value: 'verdict' },
  { title: 'RULE', value: 'rule' },
  { title: 'MEMBER', value: 'member' },
  { title: 'REASON', wrap: true, value: 'message' },
];
