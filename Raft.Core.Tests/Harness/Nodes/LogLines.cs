using System.Collections.Concurrent;
using Microsoft.Extensions.Logging;

namespace Raft.Core.Tests.Harness;

/// <summary>Collects what nodes and hosts log.</summary>
internal sealed class LogLines : ILoggerFactory, ILoggerProvider, ILogger
{
    public ConcurrentQueue<string> Lines { get; } = new();

    public ILogger CreateLogger(string categoryName) => this;

    public void AddProvider(ILoggerProvider provider) => throw new NotSupportedException();

    /// <summary>Waits for a line that contains a text.</summary>
    public Task SeenAsync(string text) => TestCluster.UntilAsync(
        () => Lines.Any(line => line.Contains(text, StringComparison.Ordinal)),
        explain: () => $"no line has \"{text}\":\n{string.Join('\n', Lines)}");

    public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
        Func<TState, Exception?, string> formatter) => Lines.Enqueue(formatter(state, exception));

    public bool IsEnabled(LogLevel logLevel) => true;

    public IDisposable? BeginScope<TState>(TState state)
        where TState : notnull => null;

    public void Dispose()
    {
        // The lines are read afterwards.
    }
}
