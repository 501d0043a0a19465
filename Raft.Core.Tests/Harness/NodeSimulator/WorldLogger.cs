using Microsoft.Extensions.Logging;

namespace Raft.Core.Tests.Harness;

/// <summary>Writes a simulated node's log lines, with the time, to the trace if there is one.</summary>
internal sealed class WorldLogger(NodeWorld world, int node) : ILogger
{
    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => world.Trace is not null;

    public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter) =>
        world.Trace?.WriteLine($"{world.Now,6} n{node} {formatter(state, exception)}");
}
