using System.Globalization;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;

namespace Raft.Storage.LowLevel;

/// <summary>Logs trace lines by category. A line of a disabled category is not formatted.</summary>
/// <param name="enabled">Returns the categories that are enabled now.</param>
/// <param name="logger">Receives the lines at trace level.</param>
internal sealed class RaftTracing(Func<RaftTrace> enabled, ILogger logger)
{
    /// <summary>Whether a category is enabled.</summary>
    public bool IsEnabled(RaftTrace kind) => (enabled() & kind) != 0;

    /// <summary>Logs an interpolated string if its category is enabled.</summary>
    public void Write(RaftTrace kind, [InterpolatedStringHandlerArgument("", nameof(kind))] ref Line line)
    {
        if (line.IsEnabled)
            logger.LogTrace("{Kind}: {What}", kind, line.Take());
    }

    /// <summary>An interpolated string handler that formats its text only if it will be logged.</summary>
    [InterpolatedStringHandler]
    public ref struct Line
    {
        private DefaultInterpolatedStringHandler _text;

        /// <summary>Called by the compiler.</summary>
        public Line(int literalLength, int formattedCount, RaftTracing tracing, RaftTrace kind, out bool isEnabled)
        {
            IsEnabled = isEnabled = tracing.IsEnabled(kind);
            _text = isEnabled
                ? new DefaultInterpolatedStringHandler(literalLength, formattedCount, CultureInfo.InvariantCulture)
                : default;
        }

        internal bool IsEnabled { get; }

        /// <summary>Called by the compiler.</summary>
        public void AppendLiteral(string text) => _text.AppendLiteral(text);

        /// <summary>Called by the compiler.</summary>
        public void AppendFormatted<T>(T value) => _text.AppendFormatted(value);

        internal string Take() => _text.ToStringAndClear();
    }
}
