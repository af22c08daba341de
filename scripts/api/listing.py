"""Lists the public API as facts that a program can rely on, each a path and a statement about it.

A compatible change only adds facts. An addition that breaks programs removes one, such as "has only A, B" of an exhaustive enum.
"""

from collections import defaultdict
from collections.abc import Iterator

from rustdoc import Item, Json, Workspace, tagged
from signatures import Formatter

Fact = tuple[str, str]

# The crates that docs/reference/guarantees.md covers.
CRATES = ["quorate", "quorate_cluster_config", "quorate_protocol", "quorate_views", "quorate_testing", "quorate_cookbook", "quorate_node"]
# A type of these crates is listed even if only a signature exposes it. Other unexported types are the node's internals.
FOLLOWED = {*CRATES, "quorate_record"}
# tarpc generates these enums, with a variant for each request. The guarantee requires a wildcard arm for them.
GROWING = {"QuorateApiRequest", "QuorateApiResponse"}
UNSTABLE_TRAITS = {"Freeze", "UnsafeUnpin", "StructuralPartialEq", "TrivialClone"}
# The names that several modules of the standard library define.
AMBIGUOUS = {"Error", "Result", "Write", "Iter", "IntoIter", "Ordering"}


class Listing:
    """The API of a workspace. An item with several paths is described under one of `preferred`, so that a new path changes nothing."""

    def __init__(self, workspace: Workspace, preferred: set[str]) -> None:
        self.workspace = workspace
        self.facts: set[Fact] = set()
        self.paths: dict[Item, list[str]] = defaultdict(list)
        for crate in CRATES:
            self._export_all(workspace.root(crate), crate)
        self.names = {item: min(paths, key=lambda path: (path not in preferred, len(path), path)) for item, paths in self.paths.items()}
        for item, paths in self.paths.items():
            self.facts.update((path, f"= {self.names[item]}") for path in paths if path != self.names[item])
        self.pending = list(self.names)
        while self.pending:
            item = self.pending.pop()
            self.facts.update(self._describe(item, self.names[item], self._formatter(item)))
        # Without a path or a type alias for an item, a program cannot construct it, match it or implement it.
        aliased = tuple(fact.partition(" = ")[2].partition("<")[0] for _, fact in self.facts if fact.startswith("type") and " = " in fact)
        unnamed = {path for path, _ in self.facts if path.startswith("_::") and not path.startswith(aliased)}
        self.facts -= {(path, fact) for path, fact in self.facts if path in unnamed and fact.startswith(("has only", "requires"))}

    def _export_all(self, module: Item, prefix: str) -> None:
        for item in module.children(module.inner["items"]):
            if item.kind != "use":
                self._export(item, f"{prefix}::{item['name']}")
            elif (target := self.workspace.resolve(item, item.inner["id"])) is None:
                self.facts.add((f"{prefix}::{item.inner['name']}", f"= {item.inner['source']}"))
            elif item.inner["is_glob"]:
                self._export_all(target, prefix)
            else:
                self._export(target, f"{prefix}::{item.inner['name']}")

    def _export(self, item: Item, path: str) -> None:
        self.paths[item].append(path)
        if item.kind == "module":
            self._export_all(item, path)

    def _formatter(self, source: Item) -> Formatter:
        return Formatter(lambda path: self._name(source, path))

    def _name(self, source: Item, path: Json) -> str:
        """Returns a name that does not depend on the private module in which an item is defined."""
        segments: list[str] = source.document["paths"].get(str(path["id"]), {}).get("path") or [source.crate, *path["path"].split("::")]
        crate, name = segments[0], segments[-1]
        if crate in ("core", "alloc", "std"):
            return f"{segments[1]}::{name}" if name in AMBIGUOUS and segments[1] != "result" else name
        if crate not in self.workspace.packages:
            return f"{crate.removesuffix('_core')}::{name}"
        item = self.workspace.resolve(source, path["id"]) if crate in FOLLOWED or crate in self.workspace.documents else None
        if item and item not in self.names and crate in FOLLOWED:
            self.names[item] = f"_::{name}"
            self.pending.append(item)
        return self.names[item] if item and item in self.names else f"_::{name}"

    def _describe(self, item: Item, path: str, formatter: Formatter) -> Iterator[Fact]:
        inner = item.inner
        match item.kind:
            case "module" | "macro":
                yield path, item.kind
            case "function":
                yield path, formatter.function(inner)
                if inner["header"]["is_const"]:
                    yield path, "is const"
            case "constant" | "assoc_const" | "static":
                yield path, f"{'static' if item.kind == 'static' else 'const'} {formatter.type(inner['type'])}"
            case "type_alias" | "assoc_type":
                value = f" = {formatter.type(inner['type'])}" if inner["type"] else f": {formatter.bounds(inner['bounds'])}".rstrip(": ")
                yield path, "type" + formatter.generics(inner["generics"], value)
            case "struct_field":
                yield path, f"field {formatter.type(inner)}"
            case "variant":
                value = f" = {inner['discriminant']['value']}" if inner["discriminant"] else ""
                yield path, f"{tagged(inner['kind'])[0]} variant{value}"
                yield from self._members(item, path, formatter)
            case "struct" | "enum":
                yield path, item.kind + formatter.generics(inner["generics"])
                yield from self._members(item, path, formatter)
                yield from self._implementations(item.children(inner["impls"]), path)
            case "trait":
                yield from self._trait(item, path, formatter)
            case kind:
                raise ValueError(f"{path}: unsupported kind of item: {kind}")

    def _members(self, item: Item, path: str, formatter: Formatter) -> Iterator[Fact]:
        """Describes the variants or fields, and whether a program can list them all."""
        shape, content = ("enum", item.inner) if item.kind == "enum" else tagged(item.inner["kind"])
        if content is None:
            ids, has_private = [], False
        elif shape == "tuple":
            ids, has_private = content, None in content
        else:
            key = "variants" if shape == "enum" else "fields"
            ids, has_private = content[key], content[f"has_stripped_{key}"]
        members = item.children(ids)
        for member in members:
            yield from self._describe(member, f"{path}{'::' if shape == 'enum' else '.'}{member['name']}", formatter)
        if not has_private and "non_exhaustive" not in item["attrs"] and item["name"] not in GROWING:
            # The order of variants determines casts and comparisons.
            names = [member["name"] for member in members]
            yield path, "is a unit" if content is None else f"has only {{{', '.join(names if shape == 'enum' else sorted(names))}}}"

    def _trait(self, item: Item, path: str, formatter: Formatter) -> Iterator[Fact]:
        supertraits = f": {formatter.bounds(item.inner['bounds'])}".rstrip(": ")
        yield path, "unsafe " * item.inner["is_unsafe"] + "trait" + formatter.generics(item.inner["generics"], supertraits)
        if item.inner["is_dyn_compatible"]:
            yield path, "is dyn compatible"
        required = []
        for member in item.children(item.inner["items"]):
            yield from self._describe(member, f"{path}::{member['name']}", formatter)
            if not member.inner[{"function": "has_body", "assoc_const": "value", "assoc_type": "type"}[member.kind]]:
                required.append(member["name"])
        yield path, f"requires {{{', '.join(sorted(required))}}}"
        yield from self._implementations(item.children(item.inner["implementations"]), path)

    def _implementations(self, blocks: list[Item], path: str) -> Iterator[Fact]:
        for block in blocks:
            inner, formatter = block.inner, self._formatter(block)
            if inner["blanket_impl"] or inner["is_negative"]:
                continue
            formatter.self_type = formatter.type(inner["for"])
            # rustdoc also lists `impl From<A> for B` under A, but only while both are in the same crate.
            if (owner := formatter.self_type.partition("<")[0]) != path and owner in self.names.values():
                continue
            target = "" if formatter.self_type == path else f" for {formatter.self_type}"
            members = block.children(inner["items"])
            if inner["trait"] is None:
                condition = target and f" in impl{formatter.generics(inner['generics'], target)}"
                for member in members:
                    yield from ((name, fact + condition) for name, fact in self._describe(member, f"{path}::{member['name']}", formatter))
            elif (trait := formatter.path(inner["trait"])) not in UNSTABLE_TRAITS:
                header = "impl" + formatter.generics(inner["generics"], f" {trait}{target}")
                # Programs cannot name an unexported type, so they do not rely on a conversion from it.
                if path.startswith("_::") or not any(f"{before}_::" in header for before in " <&"):
                    types = sorted(f", {m['name']} = {formatter.type(m.inner['type'])}" for m in members if m.kind == "assoc_type")
                    yield path, header + "".join(types)
