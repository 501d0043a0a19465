using System.Globalization;
using System.Runtime.Serialization;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging;
using Raft.Storage.Store;

namespace Raft.Storage.AspNetCore;

/// <summary>Serves the page of one store. The query selects a view, and its forms post to that same view.</summary>
internal sealed class StorePage(RaftStore store, string? name, bool allowsWrites, ILogger logger)
{
    private const string NoRule = "The program has not said who may see this page. Add RequireAuthorization to "
        + "MapRaftStore, and keep it out of groups that have AllowAnonymous.";

    public async Task ServeAsync(HttpContext context)
    {
        HttpResponse response = context.Response;
        response.Headers.ContentSecurityPolicy = PageHtml.SecurityPolicy;
        response.Headers.XContentTypeOptions = "nosniff";
        response.Headers.CacheControl = "no-store";
        response.Headers["Referrer-Policy"] = "same-origin"; // with none at all, forms would send no origin either
        response.ContentType = "text/html; charset=utf-8";

        PageHtml html = new();
        if (!PageAccess.HasRule(context.GetEndpoint()))
            Refuse(response, html, StatusCodes.Status403Forbidden, NoRule);
        else
            await AnswerAsync(context, html).ConfigureAwait(false);

        await response.WriteAsync(html.ToDocument(name is null ? "Store" : $"Store {name}"), context.RequestAborted)
            .ConfigureAwait(false);
    }

    private static void Refuse(HttpResponse response, PageHtml html, int status, string reason)
    {
        response.StatusCode = status;
        html.Add($"""<p class="problem" role="alert">{PageHtml.Excerpt(reason, 2000)}</p>""");
    }

    private static int? StatusOf(Exception exception) => exception switch
    {
        RaftUnavailableException or ObjectDisposedException => StatusCodes.Status503ServiceUnavailable,
        RaftOutcomeUnknownException => StatusCodes.Status504GatewayTimeout,
        RaftDuplicateException => StatusCodes.Status409Conflict,
        SerializationException or NotSupportedException => StatusCodes.Status422UnprocessableEntity,
        ArgumentException or InvalidDataException => StatusCodes.Status400BadRequest,
        _ => null,
    };

    /// <summary>Returns false if the row or the job is no longer as the page has shown it.</summary>
    /// <exception cref="InvalidDataException">The page has no such form.</exception>
    private static bool Change(RaftTransaction tx, IQueryCollection query, IFormCollection form)
    {
        string? action = form["action"];
        if (query["queue"] is [{ } queue] && form["job"] is [{ } job] && action is "retry" or "discard")
            return action == "retry" ? QueueInspection.Retry(tx, queue, job) : QueueInspection.Discard(tx, queue, job);

        if (query["table"] is not [{ } table] || query["key"] is not [{ } link]
            || !long.TryParse(form["version"], CultureInfo.InvariantCulture, out long version))
        {
            throw new InvalidDataException("The form is incomplete.");
        }

        return KeyLinks.Resolve(tx, table, link) is { } key && action switch
        {
            "save" => tx.TrySetRow(table, key, form["json"].ToString(), version),
            "remove" => tx.TryRemoveRow(table, key, version),
            _ => throw new InvalidDataException("The form has no action."),
        };
    }

    private async Task AnswerAsync(HttpContext context, PageHtml html)
    {
        try
        {
            if (!HttpMethods.IsPost(context.Request.Method))
                await ShowAsync(context, html).ConfigureAwait(false);
            else if (allowsWrites && PageAccess.IsSameOrigin(context.Request))
                await WriteAsync(context, html).ConfigureAwait(false);
            else
                Refuse(context.Response, html, StatusCodes.Status403Forbidden, "Only this page's own forms may write.");
        }
        catch (Exception exception) when (StatusOf(exception) is { } status)
        {
            Refuse(context.Response, html, status, exception.Message);
        }
    }

    private async Task ShowAsync(HttpContext context, PageHtml html)
    {
        IQueryCollection query = context.Request.Query;
        bool isOverview = query["table"].Count + query["queue"].Count == 0;

        // The members are most needed while no majority answers the read.
        if (isOverview)
            OverviewView.AddMembers(html, store.Engine.Node);

        await store.ReadAsync(Show, context.RequestAborted).ConfigureAwait(false);
        if (isOverview)
            OverviewView.AddHotKeys(html, store.Committer.Turns.ListClaims());

        bool Show(RaftTransaction tx)
        {
            if (isOverview)
                OverviewView.AddTablesAndQueues(html, tx, query["tables"], query["queues"]);
            else if (query["queue"] is [{ } queue])
                DeadJobsView.Add(html, tx, queue, query["from"], allowsWrites);
            else if (query["key"] is [{ } link])
                RowViews.AddRow(html, tx, query["table"].ToString(), link, allowsWrites);
            else
                RowViews.AddRows(html, tx, query["table"].ToString(), query["prefix"].ToString(), query["from"]);

            return true;
        }
    }

    private async Task WriteAsync(HttpContext context, PageHtml html)
    {
        HttpRequest request = context.Request;
        IFormCollection form = request.HasFormContentType
            ? await request.ReadFormAsync(context.RequestAborted).ConfigureAwait(false) : FormCollection.Empty;
        IQueryCollection query = request.Query;
        try
        {
            if (await store.RunAsync(tx => Change(tx, query, form), context.RequestAborted).ConfigureAwait(false))
            {
                OnWritten(context, form);
                return;
            }

            Refuse(context.Response, html, StatusCodes.Status409Conflict,
                "This has changed since the page showed it, so nothing was written.");
            html.Add($"""<p><a href="{request.QueryString.Value}">Show it as it is now</a></p>""");
            RowViews.AddRefusedText(html, form["json"]);
        }
        catch (Exception exception) when (StatusOf(exception) is { } status && form["action"] == "save")
        {
            Refuse(context.Response, html, status, exception.Message);
            RowViews.AddEditor(html, form["json"].ToString(), form["version"].ToString());
        }
    }

    private void OnWritten(HttpContext context, IFormCollection form)
    {
        string target = context.Request.QueryString.ToUriComponent();
        logger.LogInformation(
            "User {User} has changed the store through its page: {Action} {Target} {Job}",
            context.User.Identity?.Name, form["action"].ToString(), target, PageHtml.Excerpt(form["job"].ToString()));
        context.Response.StatusCode = StatusCodes.Status303SeeOther;
        context.Response.Headers.Location = target;
    }
}
