namespace Redis.Server.Frontend.Configuration;

/// <summary>
/// Reads redis.conf syntax: one directive per line, # comments, quotes and include. As in Redis, a relative include
/// path is resolved against the working directory or, after a dir directive, against that directory.
/// </summary>
internal sealed class ConfigReader
{
    private const int MaxIncludeDepth = 16;

    private string _directory = Environment.CurrentDirectory;

    /// <summary>Reads the directives of a file and of the files that it includes, in order.</summary>
    public IEnumerable<Directive> ReadFile(string path) => ReadFile(path, 0);

    /// <summary>
    /// Reads directives from a text, such as standard input. <paramref name="source"/> identifies it in error messages.
    /// </summary>
    public IEnumerable<Directive> ReadText(string source, string text) => ReadText(source, text, 0);

    /// <summary>
    /// Expands an include into the directives of its files. Any other directive is returned unchanged.
    /// </summary>
    public IEnumerable<Directive> Resolve(Directive directive) => Resolve(directive, 0);

    private IEnumerable<Directive> ReadFile(string path, int depth)
    {
        string text;
        try
        {
            if (Directory.Exists(path))
                throw new IOException("it is a directory. include DIRECTORY/*.conf takes the files in it");
            text = TextFile.ReadFile(path);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            throw new ConfigurationException(path, 0, path, $"can't open the config file: {e.Message}");
        }
        return ReadText(path, text, depth);
    }

    private IEnumerable<Directive> ReadText(string source, string text, int depth)
    {
        int number = 0;
        foreach (string raw in TextFile.Lines(text))
        {
            number++;
            string line = raw.Trim(' ', '\t');
            if (line.Length == 0 || line[0] == '#')
                continue;
            // A line with unbalanced quotes becomes a directive without words, which the caller reports.
            foreach (Directive directive
                in Resolve(new(source, number, line, ConfigTokenizer.SplitLine(line) ?? []), depth))
            {
                yield return directive;
            }
        }
    }

    private IEnumerable<Directive> Resolve(Directive directive, int depth)
    {
        if (directive.Is("include"))
            return Include(directive, depth + 1);
        if (directive.Is("dir") && directive.Words.Count == 2)
            _directory = ResolvePath(directive.Words[1]);
        return [directive];
    }

    private IEnumerable<Directive> Include(Directive directive, int depth)
    {
        if (directive.Words.Count != 2 || directive.Words[1].Length == 0)
            throw directive.ToException("wrong number of arguments");
        if (depth > MaxIncludeDepth)
            throw directive.ToException("files include each other");
        string path = ResolvePath(directive.Words[1]);
        return FilePattern.IsPattern(path) ? FilePattern.Find(path).SelectMany(file => ReadFile(file, depth))
            : ReadFile(path, depth);
    }

    private string ResolvePath(string path) => Path.GetFullPath(path, _directory);
}
