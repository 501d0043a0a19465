namespace Redis.Server.Tools.Subcommands;

/// <summary>A line of a terminal that is overwritten in place. Thread-safe.</summary>
internal sealed class ProgressLine(TextWriter terminal)
{
    private readonly Lock _lock = new();
    private string _shown = "";

    public void Show(string text)
    {
        lock (_lock)
        {
            if (text == _shown)
                return;

            // The cursor returns to the margin, where any other output then begins.
            terminal.Write($"{text.PadRight(_shown.Length)}\r");
            terminal.Flush();
            _shown = text;
        }
    }

    public void Clear() => Show("");
}
