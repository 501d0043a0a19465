namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Reads a configuration from standard input, which is opened only when <see cref="ReadToEnd"/> is called.
/// <paramref name="source"/> names the input in error messages.
/// </summary>
internal sealed class LazyTextReader(string source, Func<Stream> open) : TextReader
{
    /// <summary>The text that was read; empty if the input was never requested.</summary>
    public string Text { get; private set; } = "";

    /// <exception cref="ConfigurationException">The input cannot be read or is not text.</exception>
    public override string ReadToEnd()
    {
        using Stream stream = open();
        using MemoryStream bytes = new();
        try
        {
            stream.CopyTo(bytes);
            return Text = TextFile.Decode(bytes.ToArray());
        }
        catch (IOException e)
        {
            throw new ConfigurationException(source, 0, "-", $"can't read the configuration: {e.Message}");
        }
    }
}
