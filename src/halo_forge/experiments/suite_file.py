"""Reads settings from a TOML file: those of one run, or of a suite of models and benchmarks (docs/reference/suites.md).

Keys are the options' names. Top-level keys are shared. A benchmark's settings override them, and a model's override
both.
"""

from __future__ import annotations

import os
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from pydantic import TypeAdapter, ValidationError

from halo_forge._util.readers.files import read_toml, stem
from halo_forge._util.readers.loader_names import without_function
from halo_forge._util.secrets import without_url_secrets
from halo_forge.advice import say
from halo_forge.errors import MISSING_PROMPTS, UserError, did_you_mean, quote, quote_path
from halo_forge.experiments.model_patterns import matching_models
from halo_forge.experiments.sweep import Variant, variants_of, with_stored_variant
from halo_forge.host import local_path
from halo_forge.models.built_in import MODELS
from halo_forge.models.registry import AUTO, find_model
from halo_forge.models.remote.connecting.address import as_short_name, as_url, service_of
from halo_forge.models.weights.directories import model_directory
from halo_forge.problems import registry
from halo_forge.problems.sets.benchmarks import BENCHMARKS
from halo_forge.results.reading.run_state import files_of_run
from halo_forge.runs.fields import Shard
from halo_forge.runs.from_model.overlay import read_overlay
from halo_forge.runs.session.costs import is_free, without_needless_limits
from halo_forge.runs.session.outputs import result_file, safe_name
from halo_forge.runs.spec import RunSettings, RunSpec
from halo_forge.settings.declaring import Mode, Owner, Setting, declared
from halo_forge.settings.output import PRICE_SETTINGS
from halo_forge.settings.problems import Inputs
from halo_forge.settings.roles import Role
from halo_forge.settings.training import Cycles, Lora, SftInputs, Testing
from halo_forge.settings.values import SCRIPTED, expand_user_path
from halo_forge.solvers.program.definition import shipped_programs
from halo_forge.types.events import Listener, Note, ignore

_KEYS = frozenset(declared(Inputs, RunSettings))
_SETTINGS = declared(Inputs, RunSettings, Lora, Cycles, Testing, SftInputs)  # a training's --config is read here too
_SUITE_KEYS = frozenset(name for name, one in _SETTINGS.items() if one.role.is_output)
_COMMAND_LINE_FOLDER = "results/ranking"
_URL_SECRETS = re.compile(r"(?<=://)[^/#]*@|\?\w[\w-]*=[^#,]*")  # a user with a password, or a query
_Entries = dict[str, dict[str, Any]]  # the settings of each model or benchmark, by its name


@dataclass(frozen=True, slots=True)
class Suite:
    """The settings in a suite's TOML file: shared ones, and those of each model and each benchmark.

    Attributes:
        origin: the file's name, for error messages; empty for a suite from the command line.
        shared: the top-level settings.
        models, benchmarks: the settings of each entry, keyed by its name.
        fresh, rejudge: the options of this command, which a file cannot have.
        variants: for each name in `models` that comes from a sweep, its model and what sets it apart.
    """

    origin: str
    shared: dict[str, Any]
    models: _Entries
    benchmarks: _Entries
    fresh: bool = False
    rejudge: bool = False
    variants: Mapping[str, Variant] = field(default_factory=dict)

    @property
    def folder(self) -> Path:
        """Where the results of the suite are."""
        if (output := self.shared.get("output")) in ("", "-"):
            raise UserError(f"[[--output '{output}']] names no folder; try [[--output results/x]]")
        return Path(output or Path("results", safe_name(Path(self.origin).stem)))

    @property
    def max_cost(self) -> float | None:
        """The limit for all runs together."""
        with within(self.origin):
            return RunSettings(max_cost=self.shared.get("max_cost")).max_cost

    @property
    def max_seconds(self) -> float | None:
        """The time for all runs together."""
        with within(self.origin):
            return RunSettings(max_time=self.shared.get("max_time")).max_seconds

    def with_options(self, *, fresh: bool, rejudge: bool, **options: Any) -> Suite:
        """A copy of the suite with a command's options. ``None`` keeps the file's value."""
        given = {name: value for name, value in options.items() if value is not None}
        given |= {name: expand_user_path(given[name]) for name in _SUITE_KEYS & given.keys()}
        return replace(self, shared=self.shared | given, fresh=fresh, rejudge=rejudge)

    def cell(self, model: str, benchmark: str, *overrides: Mapping[str, Any]) -> dict[str, Any]:
        """The settings of one model on one benchmark. Unless a server names the model, its entry does."""
        shared = {name: value for name, value in self.shared.items() if name not in _SUITE_KEYS}
        variant = self.variant(model)
        output = result_file(f"{self.folder}/{safe_name(benchmark)}/", variant.file_name)
        name = {} if self.is_named_by_server(model) else {"model_name": variant.model}
        return _merge(shared, self.benchmarks[benchmark], name, self.models[model], {"output": output}, *overrides)

    def variant(self, model: str) -> Variant:
        """Outside a sweep, a model is its own only variant."""
        return self.variants.get(model, Variant(model))

    def row_name(self, model: str, served: str | None) -> str:
        """A model's name in the table, given its name in a result."""
        return self.variant(model).name(served if self.is_named_by_server(model) else None)

    def is_named_by_server(self, model: str) -> bool:
        """Whether the model's name comes from its server. File names then use the address, as it may be offline."""
        entry, model = self.models[model], self.variant(model).model
        source = entry["model"]
        engine = entry.get("engine", self.shared.get("engine"))
        if not isinstance(source, str) or "model_name" in entry or model != _default_name(entry, "model", engine):
            return False

        source = as_url(source, engine, os.environ)
        if "#" in source:  # the user names the model, but the default name of URL#NAME,URL is no name for a table
            return "://" in model
        return "://" in source or source.startswith("@")

    def specs(self) -> dict[tuple[str, str], RunSpec]:
        """The run of each model on each benchmark, model by model."""
        if not (self.models and self.benchmarks):
            example = 'models = ["a.gguf", "b.gguf"]' if not self.models else 'benchmarks = ["humaneval"]'
            advice = "replace model with a list, such as" if self.shared.get("model") else "add for example"
            raise UserError(f"{self.origin}: a suite needs models and benchmarks; {advice} {example}")
        specs = {}
        for model in self.models:
            for benchmark in self.benchmarks:
                with within(self.origin), within(f"{model} on {benchmark}"):
                    cell = {name: value for name, value in self.cell(model, benchmark).items() if value is not None}
                    specs[model, benchmark] = RunSpec(**cell, fresh=self.fresh, rejudge=self.rejudge)

        taken = {spec.output for spec in specs.values()}
        for (model, benchmark), spec in specs.items():
            specs[model, benchmark] = stored = with_stored_variant(spec, self.variant(model).model, taken)
            taken.add(stored.output)
        return dict(zip(specs, without_needless_limits(list(specs.values())), strict=True))

    def one_run(self, command_line: Mapping[str, Any], listener: Listener = ignore) -> dict[str, Any]:
        """The settings of a single run. `command_line` overrides the file, and may select a model or benchmark."""
        model = _selected_entry(self.models, "model", command_line, listener)
        benchmark = _selected_entry(self.benchmarks, "prompts", command_line, listener)
        selected = {"model": model, "prompts": benchmark}  # an option that selects an entry does not override it
        overrides = {key: value for key, value in command_line.items() if not selected.get(key)}
        if model is not None and benchmark is not None:
            cell = self.cell(model, benchmark, overrides)
            if "shard" in overrides and "output" not in overrides:
                cell["output"] = _shard_output(cell["output"], Shard.parse(overrides["shard"]))
            return cell
        left_out = _SUITE_KEYS if self.models or self.benchmarks else ()
        shared = {name: value for name, value in self.shared.items() if name not in left_out}
        return _merge(shared, self.benchmarks.get(benchmark or "", {}), self.models.get(model or "", {}), overrides)


def _shard_output(whole: Path, shard: Shard) -> Path:
    """The result file of one shard of a cell. If only the cell's own run exists, that is resumed."""
    own = whole.with_stem(f"{whole.stem}-{shard.number}-of-{shard.parts}")
    return whole if files_of_run(whole) and not files_of_run(own) else own


def _selected_entry(entries: _Entries, key: str, command_line: Mapping[str, Any], listener: Listener) -> str | None:
    """The name of the suite's model or benchmark that the command-line option `key` selects; ``None`` if none matches.

    Without that option, the only entry is selected. Raises `UserError` if several match.
    """
    given = command_line.get(key)
    if given in entries:
        return str(given)
    names = [name for name, entry in entries.items() if given in (None, entry[key])]
    if len(names) > 1:
        raise UserError(
            f"the file has several: {', '.join(names)}; choose one with [[--{key}]], or run benchmark suite"
        )
    for name, entry in entries.items():  # to select it by another spelling would move the command's stored run
        paths = {os.path.abspath(str(value).removeprefix(SCRIPTED).removeprefix("@")) for value in (given, entry[key])}
        if not names and len(paths) == 1:
            advice = say(f"to use them, give [[--{key} {name!r}]]")
            listener(Note.warning(say(f"the settings of the entry {name!r} are not used; ", advice)))
    return next(iter(names), None)


def _merge(*layers: Mapping[str, Any]) -> dict[str, Any]:
    """Merge settings, later layers winning. ``greedy`` and settings that contradict it override each other."""
    settings: dict[str, Any] = {}
    overridden: dict[str, Any] = {}  # these apply again if a later layer overrides greedy
    for layer in layers:
        if _parsed(bool, layer.get("greedy")):
            overridden |= {name: settings.pop(name) for name in ("samples", "temperature") if name in settings}
        elif _parsed(int, layer.get("samples")) not in (None, 1) or _parsed(float, layer.get("temperature")):
            settings.pop("greedy", None)
        settings |= layer
    return settings if _parsed(bool, settings.get("greedy")) else overridden | settings


def _parsed(kind: type, value: object) -> object:
    """`value` as `RunSpec` will read it, which also takes "off" and "1"; ``None`` if it is missing or invalid."""
    try:
        return TypeAdapter(kind).validate_python(value)
    except ValidationError:
        return None


@contextmanager
def within(location: str) -> Iterator[None]:
    """Prefix the message of any `UserError` raised in this context with `location`."""
    try:
        yield
    except UserError as error:
        raise type(error)(say(location, ": ", error) if location else str(error)) from None


def read_settings(path: str, keys: Collection[str], manual: str) -> dict[str, Any]:
    """The settings in the TOML file of a command that takes `keys`. Errors point to the page `manual`."""
    content = read_toml(path, manual)
    with within(quote_path(path)):
        return _parse_table(content, keys, os.path.dirname(path), known=keys)


def read_suite(source: str | os.PathLike[str] | Mapping[str, Any], *, origin: str = "suite") -> Suite:
    """Read a suite from a TOML file or an equal mapping. Keys are validated here, and values in `Suite.specs`."""
    if isinstance(source, Mapping):
        folder, content = "", dict(source)
    else:
        path = str(expand_user_path(source))
        origin, folder, content = quote_path(path), os.path.dirname(path), read_toml(path, "halo-forge manual suites")
    with within(origin):
        raw_models, raw_benchmarks = content.pop("models", ()), content.pop("benchmarks", ())
        shared = _parse_table(content, _KEYS, folder, "models", "benchmarks")
        if not isinstance(shared.get("output", ""), str) or not isinstance(shared.get("html", ""), str):
            raise UserError("output and html are paths; put them in quotes")
        models = _parse_entries(raw_models, "models", "model", _keys_of(Owner.MODEL), folder, shared)
        benchmarks = _parse_entries(raw_benchmarks, "benchmarks", "prompts", _keys_of(Owner.BENCHMARK), folder, shared)
        if raw_models or raw_benchmarks:  # one of the two lists may be replaced by a top-level `model` or `prompts`
            models |= _top_level_entry(shared, models, "models", "model")
            benchmarks |= _top_level_entry(shared, benchmarks, "benchmarks", "prompts")
        return _with_sweeps(Suite(origin, shared, models, benchmarks))


def _keys_of(entry: Owner) -> frozenset[str]:
    return frozenset(name for name in _KEYS if _SETTINGS[name].owner in (entry, None))


def suite_of(models: Sequence[str], prompts: Sequence[str], settings: Mapping[str, Any]) -> Suite:
    """The suite of a command line. Its folder is always the same, so that a further model joins the earlier ones."""
    if not models:
        raise UserError("give a suite's file, or its models, such as [[--model 'ollama:*']] [[--prompts humaneval]]")
    if not prompts:
        raise UserError(MISSING_PROMPTS)

    suite = Suite("", {"output": _COMMAND_LINE_FOLDER, **settings}, models={}, benchmarks={})
    advice = "give them names in a suite's file"
    for value in dict.fromkeys(prompts):
        with within(say(f"[[--prompts {value}]]")):
            _add_entry(suite.benchmarks, _name_of({"prompts": value}, "prompts"), {"prompts": value}, advice)

    for model in (match for typed in models for match in matching_models({**settings, "model": typed}) or [typed]):
        entry, engine = {"model": model}, settings.get("engine")
        short_name = as_short_name(model, os.environ).removesuffix(":latest")
        # Several services offer a model under one name, and their runs must not meet in that folder.
        has_service = service_of(short_name, engine, os.environ) is not None and not short_name.endswith(":")
        name = short_name if has_service else _name_of(entry, "model", engine)
        if name not in suite.models or not (has_service or suite.models[name] == entry):
            with within(say(f"[[--model {without_url_secrets(_URL_SECRETS.sub('', model))}]]")):
                _add_entry(suite.models, name, entry, advice)
    return _with_sweeps(_with_free_local_models(suite))


def _with_sweeps(suite: Suite) -> Suite:
    """Replace each model that has a list for a setting of sampling, of its own or at the top, with its variants."""
    models: _Entries = {}
    variants = {}
    for model, entry in suite.models.items():
        settings = _merge(suite.shared, entry)
        is_greedy = _parsed(bool, (entry if "temperature" in entry else settings).get("greedy"))
        if is_greedy and isinstance(settings.get("temperature"), list | tuple):
            raise UserError("[[--greedy]] is temperature 0; leave it out to try several temperatures")
        for variant, values in variants_of(model, settings).items():
            if variant.name() in models:
                raise UserError(f"a model and a row of a sweep are both called {quote(variant.name())}; rename one")
            models[variant.name()], variants[variant.name()] = entry | values, variant
    return replace(suite, models=models, variants=variants)


def _with_free_local_models(suite: Suite) -> Suite:
    """A command line has one set of prices. Beside a paid model, they are not meant for the local ones."""
    engine = suite.shared.get("engine", AUTO)
    local = [name for name, entry in suite.models.items() if is_free(find_model(entry["model"], engine))]
    if len(local) == len(suite.models):
        return suite
    free = {name: suite.models[name] | dict.fromkeys(PRICE_SETTINGS) for name in local}
    return replace(suite, models=suite.models | free)


def _parse_table(
    table: Mapping[str, Any], allowed: Collection[str], folder: str, *other_keys: str, known: Collection[str] = _KEYS
) -> dict[str, Any]:
    """Validate a TOML table's keys and convert them to field names. Input paths are looked up in `folder`."""
    settings: dict[str, Any] = {}
    for key, value in table.items():
        name = "continue_training" if key == "continue" else str(key).replace("-", "_")  # a keyword can't name a field
        if name in settings:
            raise UserError(f"{name} is given twice; give it once")
        if name not in known:
            raise UserError(f"there is no setting {quote(str(key))}{did_you_mean(name, [*known, *other_keys])}")
        setting = _SETTINGS.get(name) or Setting("")  # one that only a spec has is neither a path nor restricted
        if Mode.RESUMING in setting.not_for:
            raise UserError(f"{name} would apply whenever the run is resumed; give [[--{name}]] when you need it")
        if name not in allowed:
            raise UserError(f"{name} is a setting of {(setting.owner or Owner.BENCHMARK).value}; move it there")
        if value is None and name in ("model_name", *_SUITE_KEYS):  # in a dict, as for the keywords of `run`
            continue
        if isinstance(value, Iterator):  # each run reads it, and a generator would be empty for the second
            value = list(value)
        expanded = expand_user_path(value) if setting.role.is_input or setting.role.is_output else value
        settings[name] = _path_in_folder(name, expanded, folder) if setting.role.is_input else expanded
    return settings


def _path_in_folder(key: str, value: object, folder: str) -> object:
    """`value` as a path in `folder` if that file exists, else unchanged. The built-in names for `key` win."""
    if isinstance(value, list) and all(isinstance(item, str) for item in value):
        return [_path_in_folder(key, item, folder) for item in value]
    if not (folder and value and isinstance(value, str)):
        return value
    built_in = {"model": [*MODELS], "teacher": [*MODELS], "agent_program": shipped_programs(), "cluster": ["auto"]}
    if _SETTINGS[key].role is Role.SET or key == "data":
        built_in[key] = [*BENCHMARKS, *registry.names(), *registry.OTHER_NAMES]
    if value in built_in.get(key, ()):
        return value
    prefix = next(prefix for prefix in (SCRIPTED, "@", "") if value.startswith(prefix))
    path = os.path.join(folder, local_path(value.removeprefix(prefix)))
    exists = os.path.exists(without_function(path)) or model_directory(Path(path))  # cycle_N_final is no file
    return prefix + path if exists else value


def _parse_entries(
    section: object, title: str, key: str, allowed: frozenset[str], folder: str, shared: dict[str, Any]
) -> _Entries:
    """Parse the section `title`: a list of names or tables, or a table of those. A bare name is the value of `key`."""
    # With [models] in place of [[models]], the settings of one entry would each become an entry.
    if isinstance(section, Mapping) and not _is_one_entry(section, key):
        section = [{"name": name, **(raw if isinstance(raw, Mapping) else {key: raw})} for name, raw in section.items()]
    if isinstance(section, str) or not isinstance(section, Sequence):
        raise UserError(f'{title} has to be a list; write {title} = ["…"], or [[{title}]] above each of them')
    entries: _Entries = {}
    matches: set[str] = set()  # the names of those that a pattern has added
    for number, raw in enumerate(section, 1):
        with within(f"entry {number} of {title}"):
            table = dict(raw) if isinstance(raw, Mapping) else {key: raw}
            if misplaced := table.keys() & {"models", "benchmarks"}:  # in TOML, a key belongs to the table above it
                raise UserError(f"{min(misplaced)} is a top-level key; move it above the first table")
            explicit_name = table.pop("name", None)
            entry = _parse_table(table, allowed, folder, "name")
            if key not in entry:
                raise UserError(f'{key} is missing; add {key} = "…"')

            engine = (shared | entry).get("engine")
            if key == "model" and (models := matching_models(shared | entry)) is not None:
                for match in (entry | {key: model} for model in models):
                    name = " ".join(filter(None, (str(explicit_name or ""), _default_name(match, key, engine))))
                    if entries.get(name, {}).get(key) != match[key]:
                        _add_entry(entries, name, match)
                        matches.add(name)
                continue

            name = _default_name(entry, key, engine) if explicit_name is None else str(explicit_name)
            if name in matches and entries[name][key] == entry[key]:  # a model's own entry wins
                matches.remove(name)
                del entries[name]
            _add_entry(entries, name, entry)
    return entries


def _add_entry(entries: _Entries, name: str, entry: dict[str, Any], advice: str = 'give name = "…"') -> None:
    for other in entries:
        if safe_name(other).casefold() == safe_name(name).casefold():
            raise UserError(f"it would share its files with the earlier {quote(other)}; ", advice)
    entries[name] = entry


def _is_one_entry(section: Mapping[Any, object], key: str) -> bool:
    names = {str(name).replace("-", "_") for name in section}
    return isinstance(section.get(key), str) and len(names) > 1 and names <= {*_KEYS, "name"}


def _top_level_entry(shared: dict[str, Any], entries: _Entries, title: str, key: str) -> _Entries:
    if shared.get(key) is None:
        return {}
    if entries:
        raise UserError(f"there are both {key} and {title}; make it one of the {title}")
    try:
        return {_name_of(shared, key, shared.get("engine")): {key: shared.pop(key)}}
    except UserError:  # its advice to add a name would not work at the top level
        raise UserError(f"{key} takes one name or path; put anything else into {title}") from None


def _default_name(entry: Mapping[str, Any], key: str, engine: object) -> str:
    """An entry's name with its agent program and its overlay, because a suite may have several variants of a model."""
    name, program = _name_of(entry, key, engine), entry.get("agent_program")
    if "model_name" in entry:
        return name
    if isinstance(program, str):
        name += f" in {Path(program).stem}"
    files = RunSettings(with_files=entry.get("with_files"), without_files=entry.get("without_files"))
    overlay = read_overlay(files.with_files, files.without_files or ())
    return name if overlay is None else f"{name} {overlay.label}"


def _name_of(entry: Mapping[str, Any], key: str, engine: object = None) -> str:
    """An entry's default name, for tables and file names. It must not depend on other entries, which may change."""
    value = entry[key]
    if key == "model" and "model_name" in entry:
        return str(entry["model_name"])
    if callable(value) or isinstance(value, list):
        kind = "a function" if callable(value) else "a list"
        raise UserError(f'{kind} needs a name; give {{"name": "…", "{key}": …}}')
    if not isinstance(value, str):
        raise UserError(f'{key} is no text; put it in quotes, or add name = "…"')
    if key == "model":
        value = as_url(value, engine, os.environ)
    if "://" in value:  # http://user:password@HOST/v1#MODEL gives MODEL, or else HOST
        address = _URL_SECRETS.sub("", value)
        return address.partition("#")[2] or address.split("://")[1].split("/")[0]
    name = Path(value.removeprefix(SCRIPTED)).name.removesuffix(".gguf")
    return (stem(name) if key == "prompts" or value.startswith(SCRIPTED) else name) or value
