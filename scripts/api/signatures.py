"""Formats rustdoc's types and signatures as Rust, without the names of parameters."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass

from rustdoc import Json, tagged


def enclosed(before: str, parts: Iterable[str], after: str = "") -> str:
    """Joins the parts with commas, and encloses them unless there are none."""
    text = ", ".join(parts)
    return text and before + text + after


@dataclass
class Formatter:
    """A formatter for the items of one document. `name` returns the name of the item that a path refers to."""

    name: Callable[[Json], str]
    self_type: str = "Self"

    def type(self, value: Json) -> str:
        match tagged(value):
            case "generic", "Self":
                return self.self_type
            case "generic" | "primitive" | "lifetime" | "outlives" | "param", name:
                return str(name)
            case "resolved_path", path:
                return self.path(path)
            case "type", inner:
                return self.type(inner)
            case "const" | "constant", constant:
                return str(constant["expr"])
            case "tuple", types:
                return f"({', '.join(map(self.type, types))})"
            case "slice", element:
                return f"[{self.type(element)}]"
            case "array", array:
                return f"[{self.type(array['type'])}; {array['len']}]"
            case "borrowed_ref", to:
                return f"&{to['lifetime'] + ' ' if to['lifetime'] else ''}{'mut ' * to['is_mutable']}{self.type(to['type'])}"
            case "raw_pointer", to:
                return f"*{'mut' if to['is_mutable'] else 'const'} {self.type(to['type'])}"
            case "impl_trait", bounds:
                return f"impl {self.bounds(bounds)}"
            case "trait_bound", bound:
                return ("?" if bound["modifier"] == "maybe" else "") + self.path(bound["trait"])
            case "use", captures:
                return f"use<{', '.join(map(self.type, captures))}>"
            case "dyn_trait", dyn:
                traits = sorted(self.path(bound["trait"]) for bound in dyn["traits"])
                return "dyn " + " + ".join(filter(None, [*traits, dyn["lifetime"]]))
            case "function_pointer", pointer:
                return "fn" + self.call([type for _, type in pointer["sig"]["inputs"]], pointer["sig"]["output"])
            case "qualified_path", path:
                return f"{self.type(path['self_type'])}::{path['name']}{self.arguments(path['args'])}"
        raise ValueError(f"unsupported type: {value}")

    def path(self, path: Json) -> str:
        return self.name(path) + self.arguments(path["args"])

    def arguments(self, value: Json) -> str:
        if value is None:
            return ""
        kind, arguments = tagged(value)
        if kind == "parenthesized":
            return self.call(arguments["inputs"], arguments["output"])
        parts = [self.type(argument) for argument in arguments["args"]]
        for constraint in arguments["constraints"]:
            kind, binding = tagged(constraint["binding"])
            parts.append(constraint["name"] + (f" = {self.type(binding)}" if kind == "equality" else f": {self.bounds(binding)}"))
        return enclosed("<", parts, ">")

    def bounds(self, bounds: Json) -> str:
        return " + ".join(sorted(map(self.type, bounds)))

    def call(self, inputs: Json, output: Json) -> str:
        return f"({', '.join(map(self.type, inputs))})" + (f" -> {self.type(output)}" if output else "")

    def generics(self, generics: Json, between: str = "") -> str:
        """Formats the parameters, `between`, and then all bounds as a where clause, wherever they were written."""
        parameters, clauses = [], []
        for parameter in generics["params"]:
            name, (kind, details) = parameter["name"], tagged(parameter["kind"])
            if kind == "lifetime":
                parameters.append(name)
                clauses += [f"{name}: {other}" for other in details["outlives"]]
            elif kind == "const":
                parameters.append(f"const {name}: {self.type(details['type'])}")
            elif not details["is_synthetic"]:
                parameters.append(name + (f" = {self.type(details['default'])}" if details["default"] else ""))
                clauses += [f"{name}: {self.type(bound)}" for bound in details["bounds"]]
        for kind, predicate in map(tagged, generics["where_predicates"]):
            if kind == "lifetime_predicate":
                clauses += [f"{predicate['lifetime']}: {other}" for other in predicate["outlives"]]
            else:
                clauses += [f"{self.type(predicate['type'])}: {self.type(bound)}" for bound in predicate["bounds"]]
        return enclosed("<", parameters, ">") + between + enclosed(" where ", sorted(clauses))

    def function(self, function: Json) -> str:
        inputs = function["sig"]["inputs"]
        call = self.call([type for _, type in inputs], function["sig"]["output"])
        if inputs and inputs[0][0] == "self":
            call = call.replace(self.self_type, "self", 1)
        qualifiers = "".join(f"{word} " for word in ("async", "unsafe") if function["header"][f"is_{word}"])
        return f"{qualifiers}fn{self.generics(function['generics'], call)}"
