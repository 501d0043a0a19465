using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Execution;

/// <summary>Collects command statistics for calls made by scripts and for blocked commands.</summary>
internal interface ICallMeter
{
    /// <summary>The current timestamp, read before a command runs.</summary>
    long Now { get; }

    /// <summary>
    /// Records an executed command. <paramref name="started"/> is the value of <see cref="Now"/> before it ran.
    /// </summary>
    void OnExecuted(Command command, CommandArgs args, long started, ReadOnlySpan<byte> reply);

    /// <summary>Records a command that was rejected before execution.</summary>
    void OnRejected(Command? command, ReadOnlySpan<byte> error);

    /// <summary>
    /// Records the failure of a command that blocked and later ended with an error. The caller has already counted the
    /// error reply in the error statistics.
    /// </summary>
    /// <param name="command">The command, whose call was counted when it blocked.</param>
    /// <param name="isRefused">Whether it failed because its user lost permission.</param>
    void OnBlockedCommandFailed(Command command, bool isRefused);
}
