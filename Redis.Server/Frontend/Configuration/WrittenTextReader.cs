namespace Redis.Server.Frontend;

/// <summary>Standard input as <see cref="WrittenText"/>; it is read when it is first needed.</summary>
internal sealed class WrittenTextReader(string source, Func<Stream> open) : TextReader
{
    /// <summary>What was read; empty if it was not needed.</summary>
    public string Text { get; private set; } = "";

    /// <exception cref="ConfigurationException">It is no text.</exception>
    public override string ReadToEnd()
    {
        using Stream stream = open();
        using MemoryStream bytes = new();
        try
        {
            stream.CopyTo(bytes);
            return Text = WrittenText.Of(bytes.ToArray());
        }
        catch (IOException e)
        {
            throw new ConfigurationException(source, 0, "-", $"can't read the configuration: {e.Message}");
        }
    }
}
