using Microsoft.Extensions.Logging;

namespace Raft.Core.Tests.Harness;

/// <summary>What a simulated node says, with the time, where somebody wants to see it.</summary>
internal sealed class WorldLogger(NodeWorld world, int node) : ILogger
{
    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public bool IsEnabled(LogLevel logLevel) => world.Trace is not null;

    public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter) =>
        world.Trace?.WriteLine($"{world.Now,6} n{node} {formatter(state, exception)}");
}
