/** The project's own rules for oxlint. */
import type { RuleTester } from 'oxlint/plugins-dev';

type Rule = Parameters<RuleTester['run']>[1];

interface Expression {
  readonly type: string;
  readonly name?: string;
  readonly elements?: readonly (Expression | null)[];
  readonly argument?: Expression;
  readonly consequent?: Expression;
  readonly alternate?: Expression;
}

/** The built-in functions that take a list as their arguments. Our own such functions take the words of a command. */
const VARIADIC = /\.(?:push|unshift|splice|toSpliced|concat|max|min|hypot|assign|of|fromCharCode|fromCodePoint)$/;

/** Whether the source text shows the length: a literal, a constant, or a choice between them. */
function hasKnownLength({ type, name = '', elements = [], consequent, alternate }: Expression): boolean {
  if (type === 'Identifier') return /^[A-Z][A-Z\d_]*$/.test(name);
  if (type === 'ConditionalExpression') return hasKnownLength(consequent!) && hasKnownLength(alternate!);
  return type === 'ArrayExpression' && !elements.some(isUnboundedSpread);
}

function isUnboundedSpread(node: Expression | null): boolean {
  return node?.type === 'SpreadElement' && !hasKnownLength(node.argument!);
}

/** Each argument takes stack space, so a call with some 120 000 of them throws a RangeError. */
const noUnboundedSpread: Rule = {
  meta: { messages: { spread: 'A long array overflows the stack here. Use pushAll, maximum or minimum of util/values.ts.' } },
  create: (context) => ({
    SpreadElement(node) {
      const call = node.parent;
      const isVariadicCall = call.type === 'CallExpression' && VARIADIC.test(context.sourceCode.getText(call.callee));
      if (isVariadicCall && isUnboundedSpread(node as Expression)) context.report({ node, messageId: 'spread' });
    },
  }),
};

export default { meta: { name: 'warden' }, rules: { 'no-unbounded-spread': noUnboundedSpread } };
