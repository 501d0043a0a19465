using System.Runtime.InteropServices;

namespace Redis.Server;

/// <summary>
/// A node that is told to stop before it listens for that has nothing to save, and ends as any other: with 0, so that
/// no service manager takes it for a failure.
/// </summary>
internal sealed class EarlyStop : IDisposable
{
    private readonly PosixSignalRegistration _terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, End);
    private readonly PosixSignalRegistration _interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, End);

    /// <summary>Others listen from here on.</summary>
    public void Dispose()
    {
        _terminate.Dispose();
        _interrupt.Dispose();
    }

    private static void End(PosixSignalContext context) => Environment.Exit(ExitCode.Success);
}
