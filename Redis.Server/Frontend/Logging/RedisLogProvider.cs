using Microsoft.Extensions.Logging;
using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Logging;

/// <summary>
/// Adapts Microsoft.Extensions.Logging to Redis's format and levels: Trace is debug, Debug is verbose, Information is
/// notice, and everything higher is warning. Changes to loglevel and raft.loglevel apply immediately.
/// </summary>
internal sealed class RedisLogProvider(ServerOptions options, LogSink sink) : ILoggerProvider
{
    /// <summary>A factory whose loggers write to <paramref name="sink"/>; it does not own the sink.</summary>
    public static ILoggerFactory CreateFactory(ServerOptions options, LogSink sink) =>
        // LoggerFactory.Create would build a service container, which costs a tenth of the startup time.
        new LoggerFactory([new RedisLogProvider(options, sink)], new LoggerFilterOptions { MinLevel = LogLevel.Trace });

    public ILogger CreateLogger(string categoryName) => new Logger(options, sink, IsConsensus(categoryName));

    public void Dispose()
    {
        // The caller owns the sink.
    }

    /// <summary>Whether a logger belongs to Raft, so that raft.loglevel filters it in addition to loglevel.</summary>
    private static bool IsConsensus(string category) => category.StartsWith("Raft.", StringComparison.Ordinal);

    private sealed class Logger(ServerOptions options, LogSink sink, bool isConsensus) : ILogger
    {
        public IDisposable? BeginScope<TState>(TState state) where TState : notnull => null;

        public bool IsEnabled(LogLevel logLevel)
        {
            if (logLevel == LogLevel.None)
                return false;
            LogVerbosity verbosity = Verbosity(logLevel);
            return verbosity >= options.LogLevel && (!isConsensus || verbosity >= options.Raft.LogLevel);
        }

        public void Log<TState>(LogLevel logLevel, EventId eventId, TState state, Exception? exception,
            Func<TState, Exception?, string> formatter)
        {
            if (!IsEnabled(logLevel))
                return;
            string message = formatter(state, exception);
            if (options.HidesUserDataFromLog)
                message = LogRedaction.Apply(message, exception);
            else if (exception is not null)
                message = $"{message}\n{exception}";

            sink.Write(Verbosity(logLevel), message);
        }

        private static LogVerbosity Verbosity(LogLevel level) => level switch
        {
            LogLevel.Trace => LogVerbosity.Debug,
            LogLevel.Debug => LogVerbosity.Verbose,
            LogLevel.Information => LogVerbosity.Notice,
            _ => LogVerbosity.Warning,
        };
    }
}

internal static class ConsensusLoggers
{
    /// <summary>Creates a logger that raft.loglevel applies to, as it does to the loggers of Raft.Storage.</summary>
    public static ILogger CreateRaftLogger<T>(this ILoggerFactory loggers) =>
        loggers.CreateLogger($"Raft.{typeof(T).Name}");
}
