namespace Redis.Server.Modules.Monitoring;

/// <summary>The page about the cluster: its files, which are parts of the program, and what they show.</summary>
internal sealed class ClusterPage(Heard heard)
{
    private static readonly Dictionary<string, (string Resource, string Type)> Files = new()
    {
        ["/"] = ("page.html", "text/html; charset=utf-8"),
        ["/page.css"] = ("page.css", "text/css; charset=utf-8"),
        ["/page.js"] = ("page.js", "text/javascript; charset=utf-8"),
        ["/charts.js"] = ("charts.js", "text/javascript; charset=utf-8"),
    };

    /// <summary>What is at a path; null: nothing.</summary>
    public async ValueTask<HttpAnswer?> FindAsync(string path)
    {
        if (path == "/report")
            return new HttpAnswer("application/json", (await heard.ReportAsync().ConfigureAwait(false)).ToJson());

        if (!Files.TryGetValue(path, out (string Resource, string Type) file))
            return null;

        using Stream stream = typeof(ClusterPage).Assembly.GetManifestResourceStream(file.Resource)!;
        byte[] content = new byte[stream.Length];
        stream.ReadExactly(content);
        return new HttpAnswer(file.Type, content);
    }
}
