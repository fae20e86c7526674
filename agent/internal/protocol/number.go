// Package protocol has the number that decides whether two of Dekuper's programs work together.
package protocol

// Number equals PROTOCOL in packages/protocol/src/wire/protocol-number.ts.
const Number = 4
