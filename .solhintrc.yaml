# YAML, so that each rule that is off can say why.
extends: "solhint:recommended"
rules:
  compiler-version: ["error", "0.8.39"]
  func-visibility: ["error", { ignoreConstructors: true }]
  # Clients read immutables through their getters, which are named like any other function.
  immutable-vars-naming: ["error", { immutablesAsConstants: false }]
  no-unused-import: "error"
  # The repository has one license and many authors.
  use-natspec: ["error", { author: { enabled: false } }]
  # Indexed is what clients filter by, at most three; they do not filter by amounts.
  gas-indexed-events: "off"
  # Deadlines read as the rule that they are: t <= deadline.
  gas-strict-inequalities: "off"
  # Only the EIP-712 type strings, which the standard spells.
  gas-small-strings: "off"
  # The order of ABI structs is that of their fields in EIP-712 and in clients.
  gas-struct-packing: "off"
