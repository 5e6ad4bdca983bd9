"""What a suite stores about its cells, for the viewer."""

from contextlib import closing
from pathlib import Path

from halo_forge.experiments.state_log import StateLog
from halo_forge.store.suite import CellState
from halo_forge.types.events import Note, NoteKind


def test_a_cell_shows_why_its_server_fails(tmp_path: Path) -> None:
    with closing(StateLog(tmp_path, {"cell": CellState("model", "set", "set/model.json")}, None, None)) as log:
        log.follow("cell", Note("the server fails (HTTP 500)", kind=NoteKind.SERVER_FAILS))
        log.follow("cell", Note("set: 12 problems in Bash", kind=NoteKind.READING))
        assert log.state.cells[0].messages == ("the server fails (HTTP 500)",)
