using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Execution;

/// <summary>Observes the commands that a script calls, for MONITOR.</summary>
internal interface IScriptCallObserver
{
    /// <summary>Called after a command has run, with the script's selected database at that point.</summary>
    void OnCalled(Command command, CommandArgs args, int database);
}
