using System.Runtime.InteropServices;

namespace Redis.Server.Runtime;

/// <summary>
/// Handles SIGTERM and SIGINT until the node installs its own handlers. There is nothing to save yet, so the process
/// exits with 0, and a service manager sees no failure.
/// </summary>
internal sealed class EarlyStop : IDisposable
{
    private readonly PosixSignalRegistration _terminate = PosixSignalRegistration.Create(PosixSignal.SIGTERM, Exit);
    private readonly PosixSignalRegistration _interrupt = PosixSignalRegistration.Create(PosixSignal.SIGINT, Exit);

    /// <summary>Removes the handlers.</summary>
    public void Dispose()
    {
        _terminate.Dispose();
        _interrupt.Dispose();
    }

    private static void Exit(PosixSignalContext context) => Environment.Exit(ExitCode.Success);
}
