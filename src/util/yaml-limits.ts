/** Bounds the time and memory that parsing YAML takes. The caller passes the library, because some load it only when needed. */
import type * as Yaml from 'yaml';

/** The library needs some 250 bytes per token. A dense manifest has a token every three bytes. */
const MAX_TOKENS = 1_000_000;
/** The library parses recursively. The schemas in CustomResourceDefinitions are nested some 40 levels deep. */
const MAX_DEPTH = 200;
/** The library searches the whole document for the anchor of each alias. */
const MAX_ALIASES = 1_000;

/** Its message completes the sentence `the file ...`. */
export class YamlLimitError extends Error {}

/**
 * Yields the tokens for a `Composer`.
 * @param maxAliases only a caller that resolves aliases itself may raise it
 * @throws YamlLimitError
 */
export function* boundedTokensOf(
  text: string,
  { CST, Lexer, Parser }: Pick<typeof Yaml, 'CST' | 'Lexer' | 'Parser'>,
  maxAliases = MAX_ALIASES,
): Generator<Yaml.CST.Token> {
  const parser = new Parser();
  let [tokens, aliases] = [0, 0];
  for (const lexeme of new Lexer().lex(text)) {
    tokens += 1;
    if (CST.tokenType(lexeme) === 'alias') aliases += 1;
    if (tokens > MAX_TOKENS) throw new YamlLimitError(`has more than ${MAX_TOKENS} YAML tokens`);
    if (aliases > maxAliases) throw new YamlLimitError(`has more than ${maxAliases} YAML aliases`);
    if (parser.stack.length > MAX_DEPTH) throw new YamlLimitError(`is nested more than ${MAX_DEPTH} levels deep`);
    yield* parser.next(lexeme);
  }
  yield* parser.end();
}
