using Redis.Server.Tools.Metrics;

namespace Redis.Server.Modules.Monitoring;

/// <summary>Serves the cluster page: its embedded files, and the JSON report that it polls.</summary>
internal sealed class ClusterPage(MemberReportCache reports)
{
    private static readonly Dictionary<string, (string Resource, string Type)> Files = new()
    {
        ["/"] = ("page.html", "text/html; charset=utf-8"),
        ["/page.css"] = ("page.css", "text/css; charset=utf-8"),
        ["/page.js"] = ("page.js", "text/javascript; charset=utf-8"),
        ["/elements.js"] = ("elements.js", "text/javascript; charset=utf-8"),
        ["/charts.js"] = ("charts.js", "text/javascript; charset=utf-8"),
    };

    /// <summary>Returns the resource at a path, or null if there is none.</summary>
    public async ValueTask<HttpResource?> FindAsync(string path)
    {
        if (path == "/report")
            return new HttpResource("application/json", (await reports.ReportAsync().ConfigureAwait(false)).ToJson());

        if (!Files.TryGetValue(path, out (string Resource, string Type) file))
            return null;

        using Stream stream = typeof(ClusterPage).Assembly.GetManifestResourceStream(file.Resource)!;
        byte[] content = new byte[stream.Length];
        stream.ReadExactly(content);
        return new HttpResource(file.Type, content);
    }
}
